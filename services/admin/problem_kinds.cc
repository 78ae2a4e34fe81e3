#include "services/admin/problem_kinds.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_replace.h"
#include "services/common/base/status.h"

namespace fulmar::admin {
namespace {

constexpr std::string_view kStartMissing =
    "start replica {missing}. If they run, ask one of them, because this server may be cut off. Only if they are gone "
    "for good, with their disks: `fulmar recover --help`";

constexpr ProblemKind kProblemKinds[] = {
    {"shard_electing", Severity::kDown, "{log} has no leader now: it neither takes nor delivers messages",
     "its replicas choose one within a few seconds; if not, their logs say why. A new cluster waits for all of them"},
    {"offset_electing", Severity::kDown,
     "the offset service has no leader now: topics and groups cannot be made or changed, and no shard can change its "
     "leader",
     "its replicas choose one within a few seconds; if not, their logs say why. A new cluster waits for all of them"},
    {"shard_without_majority", Severity::kDown,
     "{log} has no leader: it neither takes nor delivers messages. Of its {voters} replicas, {answering} {answer}, and "
     "{majority} must",
     kStartMissing},
    {"offset_without_majority", Severity::kDown,
     "the offset service has no leader: topics and groups cannot be made or changed, and no shard can change its "
     "leader. Of its {voters} replicas, {answering} {answer}, and {majority} must",
     kStartMissing},
    {"majority_lost", Severity::kDown,
     "{log_name} has lost its majority: {empty} of its {voters} replicas have started empty, and cannot vote",
     "start them with their old disks. If those are gone for good, stop all replicas and go on with one that has data: "
     "`fulmar recover --help`"},
    {"log_without_data", Severity::kDown, "{log_name} has no leader: all its replicas that answer are empty",
     "start the replica that has the data, or all replicas of a new cluster. After a restore, that is the one which "
     "said \"It gets the data\"; if none did, restore again with the same --replica on every machine"},
    {"histories_differ", Severity::kDown,
     "{log_name} has no leader, and gets none by itself: its replicas have different histories, and {stopped} of its "
     "{voters} have stopped. Each side may have acknowledged messages that the other lacks",
     "empty no folder, and choose a side: see \"When a replica has what the others lost\" in docs/lost-majority.md"},
    {"awaits_migration", Severity::kDown, "{log_name} does not serve until it is migrated: {detail}",
     "take one of these two ways with all servers: see docs/upgrading.md"},
    {"leader_full", Severity::kDown, "{log_name} refuses sends: the disk of {endpoint} is full",
     "make room with `fulmarctl topic update TOPIC --retention-bytes SIZE`, or enlarge it; sends go on by themselves. "
     "If other files have filled it, delete some of those"},
    {"leader_short", Severity::kDown, "{log_name} at {endpoint} refuses sends: {detail}",
     "raise the limits of that process or its machine, or end what uses them up; sends go on by themselves. The disk "
     "is not the cause"},
    {"majority_full", Severity::kDown,
     "{log_name} stores nothing new: only {able} of its {voters} replicas run and have disk space, and {majority} must",
     "make room (in a shard, with `fulmarctl topic update TOPIC --retention-bytes SIZE`) or enlarge the disks; it goes "
     "on by itself. If other files have filled them, delete some of those"},
    {"shard_away", Severity::kDown, "{log} is away: none of its brokers answers",
     "start them, or restore its backup. Giving it up loses every message that only it has: see \"A shard that is gone "
     "for good\" in docs/scaling.md"},
    {"shard_not_serving", Severity::kDown, "{log} at {endpoint} does not serve: {detail}",
     "the log of {endpoint} says more"},
    {"offset_away", Severity::kDown,
     "the offset service does not serve: topics and groups cannot be made or changed, and no shard can change its "
     "leader",
     "start it, or look at its log"},
    {"no_broker", Severity::kDown, "there is no broker: none has announced itself to this registry",
     "start one, and name this registry in its broker.registries"},
    {"data_lost", Severity::kDegraded,
     "{log_name} has gone on without data that it had acknowledged, noticed at {time}",
     "start it with its own data folder, or restore its backup. To go on without that data: `fulmarctl shard "
     "accept-loss {log}`"},
    {"offset_recovering", Severity::kDegraded,
     "topics and groups cannot be made or changed: the offset service is recovering from a loss of data, and waits "
     "for the report of {log}",
     "start that shard, and it reports within seconds. If it is gone for good: `fulmarctl shard accept-loss {log}`"},
    {"name_reserved", Severity::kDegraded,
     "{kind} {name} was deleted, and its name cannot be used until {log} has confirmed that",
     "start that shard. If it is gone for good: `fulmarctl shard accept-loss {log}`"},
    {"set_aside", Severity::kDegraded,
     "a {kind} that had the name {name} was set aside, with data that nobody has asked to delete",
     "bring it back with `fulmarctl {kind} undelete {name} --id {id} --as {name}-{id}`, or end it with `fulmarctl "
     "{kind} purge {name} --id {id}`"},
    {"shard_unhealthy", Severity::kDegraded, "{log}: {detail}", "the log of {endpoint} says more"},
    {"retention_waits", Severity::kDegraded,
     "{log} was restored, and keeps messages that its retention would remove, so its disk fills up",
     "let consumers catch up or raise the limits, and then run `fulmarctl cluster resume-retention`"},
    {"clock_differs", Severity::kDegraded,
     "the clock of {endpoint} is {amount} {direction} those of the other replicas, whose time it uses instead",
     "set that machine's clock, and keep it synchronised"},
    {"store_times_ahead", Severity::kDegraded,
     "{log} gives every new message the store time {time}, which a wrong clock has left in its log, so no message "
     "gets old",
     "check the clocks of its servers. If they are right now, restart each with --broker.wrong_time={seconds}"},
    {"replica_full", Severity::kDegraded, "the disk of replica {replica} of {log_name} at {endpoint} is full",
     "make room (in a shard, with `fulmarctl topic update TOPIC --retention-bytes SIZE`) or enlarge it; the replica "
     "goes on by itself"},
    {"replica_slow_disk", Severity::kDegraded,
     "the disk of replica {replica} of {log_name} at {endpoint} is slow: a write takes up to {amount}",
     "look for a throttled volume, a failing drive or another program on that disk. The replica gives way to a faster "
     "leader by itself, but sends would wait for it if another one failed"},
    {"replica_bad_network", Severity::kDegraded,
     "replica {replica} of {log_name} at {endpoint} has a bad network: its large messages to most other servers get "
     "no answer in time",
     "check that machine's MTU, firewall and load. The replica gives way to another leader by itself"},
    {"cut_off", Severity::kDegraded, "{endpoint} runs, but is cut off from the servers that go on without it",
     "check that machine's network and firewall in both directions. It joins the others again by itself, and needs "
     "its data folder as it is"},
    {"certificate_expired", Severity::kDegraded, "the certificate of {endpoint} has expired at {time}",
     "replace its file; no restart is needed (docs/security.md). Until then, clients and servers that check "
     "certificates cannot connect to it"},
    {"certificate_expires", Severity::kNote, "the certificate of {endpoint} expires at {time}",
     "replace its file; no restart is needed (docs/security.md)"},
    {"replica_copied", Severity::kDegraded,
     "{process} has a copy: a process at {detail} has the same id and log, and the others do not call it",
     "stop the one that was started from a copy of a disk or machine. If that is the one at {endpoint}, the other "
     "takes its place once it advertises an address of its own"},
    {"replica_silent", Severity::kDegraded, "{process} {detail}",
     "if it runs, it hangs or is cut off: check whether its file system is frozen, and its network. Otherwise start "
     "it, with an empty folder if its disk is lost; if it is gone for good, put a new replica in its place: "
     "fulmarctl shard replace {log} {replica} NEW, or `fulmarctl node replace` for a whole machine"},
    {"replica_not_back", Severity::kDegraded, "{process} is in the list of replicas, but has not joined",
     "start it with an empty folder, or remove it from {role}.replicas and restart the others; "
     "after a restore or recovery, keep its old folder, which may have messages that the log lacks"},
    {"replica_contradicted", Severity::kDegraded, "{process} does not serve: {detail}",
     "keep a copy of every replica's folder, and choose a side as that page says"},
    {"replica_set_back", Severity::kDegraded, "{process} does not serve: {detail}",
     "while the others have a leader, stop it, move its folder away, and start it with an empty one"},
    {"replica_copying", Severity::kDegraded, "{process} is still copying the log, and has no vote yet ({detail})",
     "wait; `fulmarctl shard list {log}` shows how far it is. Under traffic, the number of entries that it lacks can "
     "grow "
     "while it copies older, larger ones"},
    {"process_silent", Severity::kDegraded, "{process} {detail}",
     "start it, or look at its log. If it runs, check whether its file system is frozen, and its network"},
    {"process_not_serving", Severity::kDegraded, "{process} does not serve: {detail}", "its log says more"},
    {"cannot_reach", Severity::kDegraded, "{process} cannot reach {detail}",
     "if one of them has just started, look again in a few seconds. Otherwise check the network between them, their "
     "certificates and users, the addresses in its configuration, and that each has the right data folder"},
    {"short_of_resources", Severity::kDegraded, "{endpoint} is short of file descriptors or memory: {detail}",
     "raise that limit, which `prlimit` can do for a running process, or end what uses it up; the server goes on by "
     "itself"},
    {"too_many_connections", Severity::kDegraded, "{endpoint} refuses new clients: {detail}",
     "look for clients that open connections and never close them, raise that limit, or add registries"},
    {"file_refused", Severity::kDegraded, "{process}: {detail}",
     "correct the file; until then the process uses the one before"},
    {"log_damaged", Severity::kDegraded, "a log at {endpoint} is damaged, and has no good copy yet: {detail}",
     "start all its other replicas, and it repairs itself. If it has none, or they are damaged there too, see \"A "
     "failing disk\" in docs/repair.md"},
    {"object_storage_fails", Severity::kDegraded, "object storage fails at {endpoint}: {detail}",
     "check the storage and the credentials; until then the disk fills up, and the bucket lacks new messages"},
    {"issuer_away", Severity::kDegraded, "{process} cannot fetch the keys of the issuer {issuer}: {detail}",
     "check the issuer and the way to it; until then, only tokens with keys that this process knows are accepted"},
    {"archive_stalled", Severity::kDegraded, "the archive of group {group} on {host} is stalled",
     "its /healthz and its log say why"},
    {"archive_behind", Severity::kNote,
     "the archive of group {group} has not stored {lag} messages, the oldest from {age} ago",
     "start it, unless it runs on a schedule or waits for archive.older_than"},
    {"archives_unknown", Severity::kNote, "not all groups and archives were checked: {detail}",
     "ask a registry, or try again"},
    {"process_too_old", Severity::kDegraded, "{process} runs a program that does not know format version {version}",
     "start it with the program that the others run"},
    {"upgrade_not_finalized", Severity::kNote,
     "the upgrade is not final: the cluster has format version {version}, and its processes know version {newest}",
     "when you no longer need the way back to the older program: `fulmarctl cluster finalize`"},
    {"two_voters", Severity::kNote, "{log_name} has only two replicas with a vote, and needs both",
     "start the third one, unless it is being filled or you are removing replicas"},
    {"even_voters", Severity::kNote,
     "{log_name} has {voters} replicas with a vote and needs {majority}, so it survives no more failures than with one "
     "less",
     "finish a replacement with `fulmarctl node replace`, or stop a machine that is not meant to take part and run "
     "`fulmarctl shard remove`"},
    {"open_to_everybody", Severity::kNote,
     "everybody who can reach these servers may read, send and delete everything: {endpoints}",
     "unless you trust the whole network, close them with `fulmar secure`: see docs/security.md"},
    {"rights_doubtful", Severity::kNote, "the file of users does not do what it seems to say: {detail}",
     "correct it; `fulmarctl acl show FILE` lists all such lines"},
    {"zone_stops_log", Severity::kNote,
     "{log_name} stops if the zone {zone} fails: {there} of its {voters} replicas are there, and {majority} must run",
     "spread its replicas over three zones: see docs/zones.md"},
    {"zone_has_all_registries", Severity::kNote,
     "clients find no registry if the zone {zone} fails: all {there} are there",
     "run a registry in another zone: see docs/zones.md"},
    {"zone_unknown", Severity::kNote, "{process} does not know its zone, although other processes do",
     "set its zone.name, or nobody is told when its zone has too many replicas"},
    {"never_backed_up", Severity::kNote, "no replica of {log_name} knows of a backup, although other logs have one",
     "run `fulmar backup` on one of its replicas, and add it to your schedule: see docs/backup.md"},
    {"never_seen", Severity::kNote, "{process} is configured, and nobody has reached it yet",
     "start it, or correct broker.registries, unless it is to come later"},
};

}  // namespace

const char* SeverityText(Severity severity) {
  return severity == Severity::kDown ? "down" : severity == Severity::kDegraded ? "degraded" : "note";
}

Problem MakeProblem(std::string_view code, std::map<std::string, std::string> arguments) {
  const auto* const kind = std::find_if(std::begin(kProblemKinds), std::end(kProblemKinds),
                                        [&](const ProblemKind& one) { return one.code == code; });
  FULMAR_CHECK(kind != std::end(kProblemKinds), code);
  std::vector<std::pair<std::string, std::string>> blanks;
  for (const auto& [name, value] : arguments) blanks.emplace_back("{" + name + "}", value);
  return {std::string(code), std::move(arguments), kind->severity, absl::StrReplaceAll(kind->text, blanks),
          absl::StrReplaceAll(kind->remedy, blanks)};
}

}  // namespace fulmar::admin
