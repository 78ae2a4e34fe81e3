import {
  type GetClusterStatusResponse,
  Presence,
  type Replica,
  ReplicaRole,
  type ServiceStatus,
  type ShardReplicas,
  type ShardStatus,
} from "@admin";
import { useQuery } from "@tanstack/react-query";
import { admin, useInsight } from "../api";
import { Change, Confirm } from "../changes/change";
import { bytes } from "../format";
import { Problems } from "../parts/findings";
import { Card, Figure, Page } from "../parts/layout";
import { Loaded, Notice, State } from "../parts/states";
import { type Column, DataTable } from "../parts/table";
import { t } from "../text";

const Size = ({ of }: { of?: bigint }) => (of === undefined ? <Figure /> : bytes(of));

function Serving({ serving, problem }: { serving: boolean; problem: string }) {
  if (!serving) return <State tone="bad">{t.notServing}</State>;
  return problem ? <State tone="warning">{t.verdicts.degraded.word}</State> : <State tone="good">{t.serving}</State>;
}

export function Shards({ status }: { status: GetClusterStatusResponse }) {
  // The status of a standalone server has no replicas.
  const own = useQuery({
    queryKey: ["replicas"],
    queryFn: () => admin.listReplicas({}),
    enabled: status.replicas.length === 0,
  });
  const logs = status.replicas.length > 0 ? status.replicas : own.data?.shards;
  function leastFreeDisk(shard: ShardStatus) {
    const replicas = logs?.find((log) => log.shard === shard.name)?.replicas ?? [];
    return replicas.flatMap(({ freeDiskBytes }) => freeDiskBytes ?? []).sort((a, b) => Number(a - b))[0];
  }
  const figure = (field: "clients" | "inFlight") => (shard: ShardStatus) => (
    <Figure value={shard.serving ? shard[field] : undefined} />
  );
  const columns: Column<ShardStatus>[] = [
    { title: t.shard, cell: ({ name }) => name },
    { title: t.state, cell: ({ serving, problem }) => <Serving serving={serving} problem={problem} /> },
    { title: t.roles[ReplicaRole.LEADER], cell: ({ endpoint }) => <span className="mono">{endpoint || "–"}</span> },
    { title: t.clients, number: true, cell: figure("clients") },
    { title: t.inFlight, number: true, cell: figure("inFlight") },
    {
      title: t.diskUsed,
      number: true,
      cell: ({ log, indexDiskBytes }) => <Size of={log && log.diskBytes + indexDiskBytes} />,
    },
    { title: t.diskFree, number: true, cell: (shard) => <Size of={leastFreeDisk(shard)} /> },
  ];
  return (
    <Card title={t.shards}>
      <DataTable rows={status.shards} columns={columns} keyOf={({ name }) => name} />
    </Card>
  );
}

function MakeLeader({ shard, id }: { shard: string; id: bigint }) {
  return (
    <Change label={t.lead.label} subject={`${shard} / ${id}`} size="compact-xs">
      <Confirm
        action={t.lead.action}
        command={["shard", "transfer", shard, String(id)]}
        run={() => admin.transferLeader({ shard, to: id })}
      >
        {t.lead.effect}
      </Confirm>
    </Change>
  );
}

function ProcessState({ process: { presence, serving, problem } }: { process: ServiceStatus }) {
  if (presence === Presence.SILENT) return <State tone="bad">{t.silent}</State>;
  if (presence === Presence.NEVER_SEEN) return <State tone="unknown">{t.neverSeen}</State>;
  return <Serving serving={serving} problem={problem} />;
}

/** A replica has the state of its process. Only a leader knows more about it. */
function Replicas({ log: { shard, replicas }, processes }: { log: ShardReplicas; processes: ServiceStatus[] }) {
  const processOf = ({ id }: Replica) => processes.find(({ log, replica }) => log === shard && replica === id);
  const serves = (replica: Replica) => processOf(replica)?.serving === true;
  const hasLeader = replicas.some((replica) => replica.role === ReplicaRole.LEADER && serves(replica));

  function stateOf(replica: Replica) {
    const process = processOf(replica);
    if (!process) return <State tone="unknown">{t.unknown}</State>;
    if (process.serving && replica.diskFull) return <State tone="bad">{t.diskFull}</State>;
    return <ProcessState process={process} />;
  }
  const roleOf = (replica: Replica) =>
    t.roles[hasLeader || processOf(replica)?.presence === Presence.ANSWERS ? replica.role : ReplicaRole.UNSPECIFIED];
  const lagOf = ({ lag, lagUnknown, role, active }: Replica) =>
    !hasLeader || lagUnknown || role === ReplicaRole.UNSPECIFIED || (!active && !lag) ? undefined : lag;
  // A registry passes this call on only to shards.
  const canLead = (replica: Replica) =>
    shard !== "offset" && hasLeader && replica.role === ReplicaRole.FOLLOWER && replica.active && serves(replica);

  const columns: Column<Replica>[] = [
    { title: t.replica, cell: ({ id }) => String(id) },
    { title: t.role, cell: roleOf },
    { title: t.state, cell: stateOf },
    { title: t.address, cell: ({ endpoint }) => <span className="mono">{endpoint}</span> },
    { title: t.entriesBehind, number: true, cell: (replica) => <Figure value={lagOf(replica)} /> },
    { title: t.diskFree, number: true, cell: ({ freeDiskBytes }) => <Size of={freeDiskBytes} /> },
    {
      title: t.actions,
      number: true,
      cell: (replica) => canLead(replica) && <MakeLeader shard={shard} id={replica.id} />,
    },
  ];
  return (
    <Card title={t.replicasOf(shard)}>
      <DataTable rows={replicas} columns={columns} keyOf={({ id }) => String(id)} />
    </Card>
  );
}

const processColumns: Column<ServiceStatus>[] = [
  { title: t.role, cell: ({ role }) => role },
  { title: t.state, cell: (process) => <ProcessState process={process} /> },
  { title: t.address, cell: ({ endpoint }) => <span className="mono">{endpoint}</span> },
  { title: t.replica, cell: ({ log, replica }) => (log ? `${log} / ${replica || "?"}` : "–") },
  { title: t.version, cell: ({ version }) => version || "?" },
  {
    title: t.knowsFormat,
    number: true,
    cell: ({ newestFormatVersion }) => newestFormatVersion || "?",
  },
];

const zoneColumn: Column<ServiceStatus> = { title: t.zone, cell: ({ zone }) => zone || "?" };

export function Cluster() {
  const query = useInsight("getHealth", {});
  return (
    <Page title={t.pages.cluster}>
      <Loaded query={query}>
        {({ problems, status }) => (
          <>
            {problems.every(({ ofMessages }) => ofMessages) && <Notice tone="good" title={t.everythingServes} />}
            <Problems all={problems} shows={({ ofMessages }) => !ofMessages} />
            {status && <Shards status={status} />}
            {status?.replicas.map(
              (log) => log.replicas.length > 1 && <Replicas key={log.shard} log={log} processes={status.services} />,
            )}
            <Card title={t.processes}>
              <DataTable
                rows={status?.services ?? []}
                columns={status?.services.some(({ zone }) => zone) ? [...processColumns, zoneColumn] : processColumns}
                keyOf={({ role, endpoint, log, replica }) => [role, endpoint, log, replica].join()}
              />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
