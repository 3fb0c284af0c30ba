// Drives Lettuce; `../../client-drivers.fixture.ts` describes the protocol, and fills in the guide's code.
import io.lettuce.core.*;
import io.lettuce.core.cluster.*;
import io.lettuce.core.resource.*;
import io.netty.channel.Channel;
import io.netty.handler.timeout.ReadTimeoutHandler;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.Function;
import java.util.stream.Stream;

public class LettuceDriver {
  record Store(Function<String, Object> set, Function<String, Object> incr, Runnable close) {}

  static final Map<String, Store> stores = new ConcurrentHashMap<>();

  static Store cluster(String password) {
    // CLUSTER
    return new Store(key -> store.sync().set(key, "v"), store.sync()::incr, client::shutdown);
  }

  static Store balanced(String password) {
    // BALANCED
    return new Store(key -> store.sync().set(key, "v"), store.sync()::incr, client::shutdown);
  }

  static Object run(String name, String verb, String argument) {
    try {
      if (verb.equals("set")) return stores.get(name).set().apply(argument);
      if (verb.equals("incr")) return stores.get(name).incr().apply(argument);
      if (verb.equals("close")) stores.get(name).close().run();
      else stores.put(name, verb.equals("cluster") ? cluster(argument) : balanced(argument));
      return "OK";
    } catch (RuntimeException error) {
      return (error + ", caused by " + error.getCause()).replace('\n', ' ');
    }
  }

  public static void main(String[] arguments) {
    var threads = Executors.newCachedThreadPool();
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      var words = lines.nextLine().split(" ");
      threads.execute(() -> System.out.println(words[0] + " " + run(words[1], words[2], words[3])));
    }
    System.exit(0);
  }
}
