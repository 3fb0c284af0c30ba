/**
 * The events of a year: how each is caused, how often it happens, and the source of that rate. Every event
 * hits the first region, which is the worst case because that region coordinates the keys that regions share.
 */
import { setTimeout as pause } from "node:timers/promises";
import { FIRST_REGION, membersOf, SPARE, type LabCluster } from "./lab-cluster.ts";

/** Ends a fault. */
type Repair = () => unknown;

interface Rate {
  readonly name: string;
  /** How often the event happens in a year, in each region of three members. */
  readonly perYear: number;
  /** The study that the rate is from, or what is assumed. */
  readonly source: string;
  readonly isAssumed: boolean;
  /** Whether the event hits the links between regions. */
  readonly isBetweenRegions?: true;
}

/** An event that is over when `run` resolves. */
interface BriefEvent extends Rate {
  readonly run: (cluster: LabCluster, member: string) => Promise<unknown>;
}

/** A fault that lasts until it is repaired. */
interface LastingFault extends Rate {
  /** How long the fault lasts in the year's total. */
  readonly minutes: number;
  readonly begin: (cluster: LabCluster, member: string) => Repair | Promise<Repair>;
}

export type YearEvent = BriefEvent | LastingFault;

/** A fault that comes and goes is present for 2 s of every 5. */
const DOWN_MS = 2_000;
const UP_MS = 3_000;
/** Members look for new certificates every five seconds. */
const RELOAD_MS = 6_000;

export const CONTROL = "No fault";

export const EVENTS: readonly YearEvent[] = [
  {
    name: CONTROL,
    perYear: 0,
    isAssumed: false,
    source: "The control, which shows that the machine itself causes no bad requests",
    run: () => Promise.resolve(),
  },
  {
    name: "Rolling restart",
    perYear: 12,
    isAssumed: true,
    source: "A monthly update",
    run: async (cluster) => {
      for (const name of membersOf(FIRST_REGION)) {
        await cluster.command("restart-safe", name, "--wait");
        await cluster.member(name).stop();
        cluster.startMember(name);
      }
    },
  },
  {
    name: "New certificates",
    perYear: 1,
    isAssumed: true,
    source: "Certificates are valid for a year",
    run: async (cluster) => {
      await cluster.createCertificates("kvorum.yaml", "--renew");
      await pause(RELOAD_MS);
    },
  },
  {
    name: "A member joins and is removed",
    perYear: 2,
    isAssumed: true,
    source: "Two changes of capacity",
    run: async (cluster) => {
      await cluster.createCertificates("join.yaml");
      cluster.startMember(SPARE);
      await cluster.command("moves", "--wait", SPARE);
      await cluster.command("member", "remove", SPARE, "--yes");
      await cluster.command("moves", "--wait");
    },
  },
  {
    name: "A disk is replaced",
    perYear: 0.05,
    isAssumed: false,
    source: "Backblaze: 1.57% of its disks failed in 2024",
    run: async (cluster, member) => {
      await cluster.loseDisk(member);
      cluster.startMember(member);
      await cluster.command("restart-safe", "--wait");
    },
  },
  {
    name: "A process crashes",
    perYear: 3,
    isAssumed: true,
    source: "Once for each member, with an immediate restart",
    run: async (cluster, member) => {
      await cluster.member(member).kill();
      cluster.startMember(member);
    },
  },
  {
    name: "A member pauses for 2 s",
    perYear: 36,
    isAssumed: true,
    source: "Monthly for each member, as in the live migration of a virtual machine",
    run: async (cluster, member) => {
      cluster.member(member).signal("SIGSTOP");
      await pause(DOWN_MS);
      cluster.member(member).signal("SIGCONT");
    },
  },
  {
    name: "A machine loses power",
    perYear: 8.4,
    minutes: 15,
    isAssumed: false,
    source: "Ford et al.: a node fails every 4.3 months. All such failures count as this kind",
    begin: async (cluster, member) => {
      cluster.lab.link(member, "down");
      await cluster.member(member).kill();
      return () => {
        cluster.lab.link(member, "up");
        cluster.startMember(member);
      };
    },
  },
  {
    name: "A process hangs",
    perYear: 3,
    minutes: 15,
    isAssumed: true,
    source: "Once for each member",
    begin: (cluster, member) => {
      cluster.member(member).signal("SIGSTOP");
      return () => cluster.member(member).signal("SIGCONT");
    },
  },
  {
    name: "A member is cut off from its peers",
    perYear: 1,
    minutes: 60,
    isAssumed: true,
    source: "A wrong firewall rule. Ford et al. found that a whole rack fails only every 10.2 years",
    begin: ({ lab, members }, member) => {
      lab.drop(
        member,
        members.filter((name) => name !== member),
      );
      return () => lab.drop(member, []);
    },
  },
  {
    name: "A member loses 20% of its packets",
    perYear: 1,
    minutes: 60,
    isAssumed: true,
    source: "Dean: five racks of a large cluster have heavy packet loss in a year",
    begin: ({ lab }, machine) => {
      lab.lose({ machine }, 20);
      return () => lab.lose({ machine }, 0);
    },
  },
  {
    name: "A link is down for 2 s of every 5",
    perYear: 1,
    minutes: 30,
    isAssumed: true,
    source: "Dean: four network maintenances a year may cause random losses of connectivity for 30 minutes",
    begin: ({ lab }, member) =>
      alternate(
        () => lab.link(member, "down"),
        () => lab.link(member, "up"),
      ),
  },
  {
    name: "A disk stalls for 2 s of every 5",
    perYear: 1,
    minutes: 30,
    isAssumed: true,
    source: "As often as a flapping link. Dean lists slow disks without a rate",
    begin: (cluster, member) => {
      const disk = cluster.diskOf(member);
      return alternate(
        () => disk.begin(),
        () => disk.end(),
      );
    },
  },
  {
    name: "A region is cut off",
    perYear: 3,
    minutes: 60,
    isAssumed: false,
    isBetweenRegions: true,
    source: "Dean: three router failures a year take a cluster's traffic away for an hour",
    begin: ({ lab }) => {
      lab.uplink(FIRST_REGION, "down");
      return () => lab.uplink(FIRST_REGION, "up");
    },
  },
  {
    name: "A region's uplink loses 30% of its packets",
    perYear: 1,
    minutes: 60,
    isAssumed: true,
    isBetweenRegions: true,
    source: "As often as packet loss at a member",
    begin: ({ lab }) => {
      lab.lose({ region: FIRST_REGION }, 30);
      return () => lab.lose({ region: FIRST_REGION }, 0);
    },
  },
  {
    name: "A region's uplink is down for 2 s of every 5",
    perYear: 1,
    minutes: 30,
    isAssumed: true,
    isBetweenRegions: true,
    source: "As often as a flapping link at a member",
    begin: ({ lab }) =>
      alternate(
        () => lab.uplink(FIRST_REGION, "down"),
        () => lab.uplink(FIRST_REGION, "up"),
      ),
  },
  // This event is last because the members remember it for longer than it is measured.
  {
    name: "A firewall between regions forgets its connections",
    perYear: 4,
    isAssumed: true,
    isBetweenRegions: true,
    source: "Monthly in a cluster of three regions",
    run: async ({ lab, members }) => {
      const inside = membersOf(FIRST_REGION);
      const outside = members.filter((name) => !inside.includes(name));
      for (const name of members) lab.forgetConnections(name, inside.includes(name) ? outside : inside);
    },
  },
];

/** Makes a fault come and go until it is repaired. */
function alternate(down: () => void, up: () => void): Repair {
  const repaired = new AbortController();
  const cycles = (async () => {
    while (!repaired.signal.aborted) {
      down();
      await pause(DOWN_MS);
      up();
      await pause(UP_MS);
    }
  })();
  // The repair reports an error of the cycles.
  cycles.catch(() => undefined);
  return () => {
    repaired.abort();
    return cycles;
  };
}
