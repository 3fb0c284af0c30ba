/**
 * Commands on hashes and sets, and Lua scripts, that are sent to both Redis and kvorum. Sets have ascending
 * integers as members, because only then Redis lists them in the order of insertion.
 */
import { differs, equal, type Step } from "./comparison-step.fixture.ts";
import { EVERY_BYTE, NO_INTEGERS, withEach } from "./comparison-values.fixture.ts";

const ON_HASH =
  "hget f|hmget f|hgetall|hkeys|hvals|hlen|hexists f|hstrlen f|hrandfield|hrandfield 1|hscan 0|hset f 1|hmset f 1|hsetnx f 1|hdel f|hincrby f 1|hincrbyfloat f 1";
const ON_SET =
  "scard|sismember 1|smismember 1|smembers|srandmember|srandmember 1|sscan 0|sunion|sinter|sdiff|sunion l|sinter l|sdiff l|spop|spop 1|spop 0|srem 1|sadd 1";
const ON_STRING =
  'get|mget l|strlen|getrange 0 1|getex|getex ex 100|getex persist|getex ex 0|getex exat 1|getdel|getset v|set v get|set v nx get|setnx v|set v nx|incr|decrby 1|incrbyfloat 1|append v|setrange 0 v|setrange 0 ""|set v xx|set v keepttl|set v|setex 100 v';
const ON_ANY = "type|exists|expire 100|expire 100 nx|persist|del";

/** Every command on a missing key and on a value of every type, followed by a read of the resulting state. */
const types: readonly Step[] = ["del k", "set k 1", "hset k f 1", "sadd k 1"].flatMap((create) =>
  [ON_HASH, ON_SET, ON_STRING, ON_ANY].flatMap((calls) =>
    calls
      .split("|")
      .flatMap((call) => equal("del k", create, call.replace(/ |$/, " k$&"), "type k", "ttl k")),
  ),
);

const hashes: readonly Step[] = [
  ...equal(
    "hset",
    "hset k f",
    "hset k f 1 g",
    "hmset k f 1 g",
    "hget k",
    "hmget k",
    "hdel k",
    "hgetall k l",
    "exists k",
  ),
  ...equal(
    "hset k f 1 g 2 f 3",
    'hset k "" "" g 4',
    "hgetall k",
    "hkeys k",
    "hvals k",
    "hmget k f x g f",
    'hstrlen k ""',
  ),
  ...equal(
    "hsetnx k f 9",
    "hsetnx k h 9",
    "hdel k f f x",
    "hset k f 5",
    "hgetall k",
    "hlen k",
    "hexists k x",
  ),
  ...equal(
    "expire k 1000",
    "hset k i 1",
    "hdel k i",
    "ttl k",
    'hdel k "" f g h',
    "exists k",
    "hset k f 1",
    "ttl k",
  ),
  ...equal(["hset", "l", EVERY_BYTE, EVERY_BYTE], ["hget", "l", EVERY_BYTE], "hgetall l", "del l"),
  ...equal(
    ...withEach("hincrby k f", NO_INTEGERS),
    "hincrby k f 9223372036854775806",
    "hincrby k f 1",
    "hincrby k n -5",
  ),
  ...NO_INTEGERS.flatMap((text) => equal(`hset k t ${text}`, "hincrby k t 1", "hget k t")),
  ...equal(
    ...withEach("hincrbyfloat k x", ["1.5", "1e3", "-0.25", "x", '""', "nan", "0x10"]),
    "hset k t x",
    "hincrbyfloat k t 1",
  ),
  ...equal(
    "hincrbyfloat l x inf",
    "hincrbyfloat l x x",
    "hincrby l x x",
    "exists l",
    "set l v",
    "hincrby l x x",
    "hset l f",
  ),
  ...equal(
    "del k",
    "hset k f 1",
    "hrandfield k",
    "hrandfield k 0",
    "hrandfield k -3",
    "hrandfield k -2 withvalues",
  ),
  ...equal(
    "hset k g 2",
    "hrandfield k 5",
    "hrandfield k 2 WITHVALUES",
    "hrandfield k x",
    "hrandfield k 1 x",
    "hrandfield k 1 withvalues x",
  ),
  ...equal(
    "hscan k 0",
    "hscan k 0 match f*",
    "hscan k 0 count 1 match [g]",
    "hscan k 7",
    "hscan k x",
    "hscan k 0 count 0",
  ),
  ...equal(
    "hscan k 0 count x",
    "hscan k 0 match",
    "hscan k 0 type hash",
    "hscan nothing 0 nonsense",
    "hscan nothing x",
    "hscan k 18446744073709551616",
  ),
  ...differs("a hash has a limit", ["hset", "k", "big", "v".repeat(270_000)]),
];

const sets: readonly Step[] = [
  ...equal(
    "sadd",
    "sadd k",
    "sadd k 1 2 2 3",
    "sadd k 3 4",
    "smembers k",
    "scard k",
    "sismember k 5",
    "smismember k 1 5 1",
    "smismember k",
  ),
  ...equal(
    "sadd l 3 4 5",
    "sunion k l nothing",
    "sinter k l",
    "sinter k nothing",
    "sdiff k l",
    "sdiff nothing k",
    "sdiff k k",
    "sinter k k",
  ),
  ...equal(
    "sintercard 2 k l",
    "sintercard 2 k l limit 1",
    "sintercard 1 k limit 0",
    "sintercard 0 k",
    "sintercard x k",
    "sintercard 3 k l",
  ),
  ...equal(
    "sintercard 1 k l",
    "sintercard 1 k limit -1",
    "sintercard 1 k limit",
    "set s v",
    "sinter nothing s",
    "sintercard 2 k s",
  ),
  ...equal(
    "sscan k 0",
    "sscan k 0 match [12]",
    "sscan k 0 count -1",
    "sscan k 0 novalues",
    "srandmember k 9",
    "srandmember k 0",
  ),
  ...equal(
    "srandmember k x",
    "srandmember k 1 2",
    "spop k -1",
    "spop k x",
    "spop k 1 2",
    "spop k 0",
    "spop l 9",
    "exists l",
  ),
  ...equal("expire k 1000", "srem k 1 1 2 9", "ttl k", "srem k 3", "srandmember k -3", "spop k", "exists k"),
  ...equal(["sadd", "k", EVERY_BYTE], ["sismember", "k", EVERY_BYTE], "smembers k", 'sadd l ""', "spop l"),
  ...equal(
    "multi",
    "del k",
    "sadd k 1 2",
    "sinter k k",
    "sdiff k",
    "sdiff k k",
    "sintercard 2 k k limit 1",
    "exec",
  ),
];

function evals(...scripts: readonly string[]): string[][] {
  return scripts.map((script) => ["eval", script, "1", "k", "7", "seven"]);
}

const lua: readonly Step[] = [
  ...equal(
    ...evals(
      "return",
      "return 1, 2",
      "return {KEYS, ARGV, #ARGV}",
      "return {1.9, -1.9, 2^53, true, false, 'a', {ok = 'FINE'}, {err = 'NOT fine'}, nil, 2}",
      "return {tostring(10 / 2), 'k:' .. 1766700000000 / 1000, tostring(1766700000 * 1000), tostring(2147483647 + 1), tostring(2^63)}",
      "return string.format('%d %d %5.1f %s %x %016d %-15d| %X %%', 3.5, 1766700000123, 2.5, 'a', 1766700000123, -1766700000123, '1766700000123', 255)",
      "return {('%i'):format(2^40 + 0.5), ('%012x'):format(2^40), tonumber('ffffffffff', 16), tonumber('ffffffff', 16), tonumber('z', 36), tonumber('1e3')}",
      "return {table.getn({1, 2}), math.pow(2, 3), math.floor(1766700000123.5), bit.band(7, 2), bit.tohex(255), unpack({1, 2})}",
      "return {cjson.encode({a = {1766700000123, 0.5, 'x/y'}}), cjson.decode('{\"a\":[1,null]}').a[1]}",
      "return {cmsgpack.pack({1, 'a', 1766700000123, -3000000000, 0.5}), cmsgpack.unpack(cmsgpack.pack(1766700000123, 3000000000))}",
      "return {struct.pack('>I4H', 1, 2), struct.size('I4'), struct.unpack('>d', struct.pack('>d', 2^40))}",
      "return {redis.sha1hex('a'), redis.status_reply('S'), redis.error_reply('MY error'), redis.replicate_commands(), redis.LOG_WARNING}",
      "redis.log(redis.LOG_DEBUG, 'x') return #redis.call('time')",
      "return {{map = {a = 1}}, {set = {a = true}}, {double = 1.5}}",
      "return setmetatable({1}, {__index = {2, 3}})[3]",
      "return loadstring(string.dump(function() return 1 end))",
      "return {big_number = '12\\r\\n3'}",
      "return {pcall(function() return missing end)}",
      "redis.sha1hex()",
      "redis.setresp(3) return type(redis.call('hmget', KEYS[1], 'none')[1])",
      "#!luajit\nreturn 1",
      "#!lua no-writes\nreturn 1",
      "#!lua\nreturn 1",
      "#!lua flags=no-write\nreturn 1",
      "return {string.format('%x %08X %d %05d %.3d %d', bit.bxor(0xdeadbeef, 1), bit.bnot(0), -5, -5, -5, -0.5), string.format('%u %o', 2^32, 8)}",
      "redis.setresp(3) return type(redis.call('hget', KEYS[1], 'none'))",
    ),
  ),
  ...equal(
    ...evals(
      "return (",
      "return x",
      "x = 1",
      "string.format = nil",
      "return os.time()",
      "return io",
      "return dofile",
      "\n\nerror('boom')",
      "error({err = 'MY error'})",
      "return 1 + {}",
      "return {err = 'MY error'}",
      ...[
        "'NO_FUNDS need 5'",
        "'-E42 x'",
        "'lower case'",
        "'WORD'",
        "''",
        "'A b\\r\\n'",
        "7",
        "'a b', 2",
      ].map((text) => `return redis.error_reply(${text})`),
      "error(redis.error_reply('NO_FUNDS need 5'))",
      "return {{err = 'NO_FUNDS need 5'}, {err = 'word'}, redis.status_reply('so_so 1')}",
      "return {err = 'no_funds'}",
      "return redis.call()",
      "return redis.call('nosuch')",
      "return redis.call('get')",
      "return redis.call('get', {})",
      "redis.call('set', KEYS[1], 'v')\nredis.call('incr', KEYS[1])",
      "return redis.call('get', KEYS[1])",
      "return redis.pcall('hget', KEYS[1], 'f')",
      "return {pcall(redis.call, 'incr', KEYS[1])}",
      "return redis.pcall('incr', KEYS[1]).err",
    ),
  ),
  ...equal(
    ...evals(
      "return {redis.call('set', KEYS[1], 1766700000123456), redis.call('get', KEYS[1]), redis.call('incrby', KEYS[1], ARGV[1])}",
      "return {redis.call('set', KEYS[1], 0.1, 'nx'), redis.call('set', KEYS[1], 0.1, 'get'), redis.call('mget', KEYS[1], KEYS[1])}",
      "return {redis.call('del', KEYS[1]), type(redis.call('get', KEYS[1])), redis.call('pttl', KEYS[1]), redis.call('ping')}",
      "redis.call('hset', KEYS[1], 'f', 1, 'g', 2) return redis.call('hgetall', KEYS[1])",
      "redis.setresp(3) return {redis.call('hgetall', KEYS[1]).map.f, true, false}",
      "redis.call('expire', KEYS[1], 1000) return {redis.call('ttl', KEYS[1]), redis.call('type', KEYS[1])}",
    ),
  ),
  ...equal(
    "hgetall k",
    ["eval_ro", "return redis.call('hlen', KEYS[1])", "1", "k"],
    ["eval_ro", "return redis.call('del', KEYS[1])", "1", "k"],
  ),
  ...equal(
    ["eval", "#!lua flags=no-writes\nredis.call('del', KEYS[1])", "1", "k"],
    ["script", "load", "return ("],
    ["eval", "return #KEYS", "2", "k", "k"],
    ["eval", "return {KEYS, ARGV, redis.call('type', KEYS[1])}", "3", "k", "l", "", "a"],
  ),
  ...equal(
    ["script", "load", "return 1"],
    "evalsha E0E1F9FABFC9D4800C877A703B823AC0578FF8DB 0",
    "script flush",
    "evalsha e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0",
  ),
  ...differs(
    "a script has one key, which it declares",
    ["eval", "return redis.call('get', KEYS[2])", "2", "k", "l"],
    ...evals("return redis.pcall('get', 'l')"),
  ),
  ...differs(
    "it is not supported",
    ...evals(
      "return redis.pcall('xrange', KEYS[1], 0, 1)",
      "return struct.size('I8')",
      "return struct.pack('I4', 2^32)",
      "return string.format('%o', -1)",
    ),
  ),
];

export const TYPE_SCRIPTS: ReadonlyMap<string, readonly Step[]> = new Map([
  ["every command on every type", types],
  ["hashes", hashes],
  ["sets", sets],
  ["Lua", lua],
]);
