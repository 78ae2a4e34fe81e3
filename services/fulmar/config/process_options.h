#ifndef FULMAR_FULMAR_PROCESS_OPTIONS_H_
#define FULMAR_FULMAR_PROCESS_OPTIONS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "services/archive/archive_options.h"
#include "services/broker/api/client_times.h"
#include "services/classic/wire/cluster_name.h"
#include "services/classic/wire/delay_levels.h"
#include "services/common/options/options.h"
#include "services/mirror/mirror_options.h"
#include "services/fulmar/config/replicas.h"

// Every key of the configuration, each declared once. One file may serve all roles: a process reads what concerns it.
namespace fulmar {

struct AutoNoneOrHostPort {
  bool Holds(const std::string& value) const { return value == "auto" || value == "none" || common::ParseHostPort(value).ok(); }
  std::string Describe(common::OptionFormat) const { return "auto, none or HOST:PORT"; }
};

struct IsClusterName {
  bool Holds(const std::string& value) const { return classic::IsClusterName(value); }
  std::string Describe(common::OptionFormat) const { return classic::kClusterNameRule; }
};

template <>
struct common::OptionValue<classic::DelayLevels> {
  static constexpr char kNotation[] = "whole numbers with s, m, h or d, separated by spaces, each at most 100 years";
  static std::string TypeName(OptionFormat format) { return OptionValue<std::string>::TypeName(format); }
  static absl::StatusOr<classic::DelayLevels> Parse(const std::string& text, OptionFormat) {
    if (std::optional<classic::DelayLevels> levels = classic::DelayLevels::Parse(text)) return *std::move(levels);
    return absl::InvalidArgumentError(std::string("must be ") + kNotation);
  }
  static std::string ToText(const classic::DelayLevels& levels, OptionFormat) { return levels.text(); }
};

// Levels that could be read are valid, so this only describes them.
struct AreDelayLevels : common::option_checks::Any {
  std::string Describe(common::OptionFormat) const { return common::OptionValue<classic::DelayLevels>::kNotation; }
};

#define SERVER_OPTIONS(OPTION)                                                                                                    \
  OPTION(std::string, listen, "127.0.0.1:8081", IsHostPort(), kRestart,                                                           \
         "Address of the gRPC port, for clients, fulmarctl, other servers, health checks and reflection. Port 0 takes a free "    \
         "one.")                                                                                                                  \
  OPTION(std::string, classic_listen, "auto", AutoNoneOrHostPort(), kRestart,                                                     \
         "Second port of a standalone server, for classic clients that expect their name server there. It serves the same "       \
         "as server.listen. auto: 127.0.0.1:9876 if that is free. Unless this is none, standalone servers, registries and "       \
         "brokers also serve classic clients two below each of their ports (the VIP port), if that is free.")                     \
  OPTION(std::string, cluster_name, classic::kDefaultClusterName, IsClusterName(), kRestart,                                      \
         "The name by which classic clients and mqadmin know the cluster. Give all registries and brokers the same.")             \
  OPTION(std::string, metrics, "127.0.0.1:9464", HostPortOrEmpty(), kRestart,                                                     \
         "Address of the HTTP port for Prometheus (/metrics) and simple health checks (/healthz). Empty: none.")                  \
  OPTION(std::string, advertise, "", HostPortOrEmpty(), kRestart,                                                                 \
         "Address at which clients and other servers reach this process. Empty: the listen address.")                             \
  OPTION(std::vector<std::string>, peers, {}, AreReplicas(), kRestart,                                                            \
         "All standalone servers of a cluster, including this one: 1@HOST:PORT,2@HOST:PORT,3@HOST:PORT. It takes the place of "   \
         "the lists of replicas, registries and offset endpoints. Empty: a standalone server is alone. Other roles ignore it.")   \
  OPTION(std::string, data, "auto", NotEmpty(), kRestart,                                                                         \
         "Folder for all data. It is created if it is missing. `auto` is ./fulmar-data if that exists, and otherwise "            \
         "$XDG_DATA_HOME/fulmar or ~/.local/share/fulmar.")                                                                       \
  OPTION(bool, migrate, false, Any(), kRestart,                                                                                   \
         "Lets this server migrate data of a format version below 4, after which older programs cannot open it. Stop all "        \
         "servers of the cluster first. A single server and a restored one need no such consent.")                                \
  OPTION(std::string, tls_mode, "auto", OneOf("auto", "both", "only", "mutual", "off"), kRestart,                                 \
         "both: the port accepts plaintext and TLS. only: it refuses plaintext. mutual: like only, and every client must show a " \
         "certificate issued by server.tls.authority. off: only plaintext. auto: the same as both. Unless the mode is off, a "    \
         "server without a certificate makes its own.")                                                                           \
  OPTION(std::string, tls_certificate, "", Any(), kRestart,                                                                       \
         "PEM file with the certificate chain. The server reads it again when it changes.")                                       \
  OPTION(std::string, tls_key, "", Any(), kRestart,                                                                               \
         "PEM file with the private key of the certificate. The server reads it again when it changes.")                          \
  OPTION(std::string, tls_authority, "", Any(), kRestart,                                                                         \
         "PEM file with the certificates of the authority that issued those of all servers in the cluster. With it, servers "     \
         "call each other over TLS and show their certificates. Unless the mode is both, no other caller is accepted as one of "  \
         "them.")                                                                                                                 \
  OPTION(int32_t, max_connections, 20000, Between(1, 1000000), kRestart,                                                          \
         "Maximum number of open connections on all ports together, but for that of the metrics. The server admits fewer if its " \
         "limit of file descriptors demands that. Further clients are refused; other servers, health checks and administration "  \
         "still get through.")                                                                                                    \
  OPTION(int64_t, client_memory_bytes, 0, ZeroOrBetween(8_MiB, 1048576_MiB), kRestart,                                            \
         "Memory that clients can make the server hold: connections, open calls, unfinished requests, and answers that they do "  \
         "not read. At this limit, the server ends calls of the clients that hold most. One request gets at most a quarter of "   \
         "it, but always 5 MiB. 0: a quarter of what the process may use (container, ulimit -v, machine).")                       \
  OPTION(int32_t, loops, 0, Between(0, 64), kRestart,                                                                             \
         "Threads among which the connections are dealt. 0: by the cores that the process may use (container, affinity). A "      \
         "registry then has one for each core, up to 16; a broker or standalone server one for every two cores, up to 3; the "    \
         "offset service has one.")                                                                                               \
  OPTION(bool, internal_services, false, Any(), kRestart,                                                                         \
         "Whether a standalone server also offers the APIs that the processes of a cluster use among themselves (registry and "   \
         "offset service). It always does if it has peers, and so do the other roles.")                                           \
  OPTION(bool, core_files, false, Any(), kRestart,                                                                                \
         "Whether a crash may write a core file, if the system allows it too. Core files contain secrets and messages.")          \
  OPTION(absl::Duration, shutdown_delay, absl::ZeroDuration(), Between(absl::ZeroDuration(), absl::Minutes(10)), kRestart,        \
         "How long the server goes on as before after SIGTERM, while it reports that it is not ready. Kubernetes still sends "    \
         "new connections for some seconds. A second signal ends this time.")                                                     \
  OPTION(absl::Duration, shutdown_grace, absl::Seconds(10), Between(absl::ZeroDuration(), absl::Minutes(10)), kRestart,           \
         "How long calls that are under way may take after SIGTERM or SIGINT.")
FULMAR_OPTIONS(ServerOptions, "server", "tls", SERVER_OPTIONS);

#define SECURITY_OPTIONS(OPTION)                                                                             \
  OPTION(std::string, acl, "", Any(), kRestart,                                                              \
         "YAML file with users and their rights (docs/security.md). The server reads it again when it "      \
         "changes. Empty: there are no users, so the server listens only on loopback, or with security.open.") \
  OPTION(bool, open, false, Any(), kRestart,                                                                 \
         "Whether a server without users may listen beyond loopback. Everybody who reaches it can then "     \
         "read, send and delete everything.")                                                                \
  OPTION(bool, allow_plaintext, false, Any(), kRestart,                                                      \
         "Whether users on other machines, including the other servers, may call without TLS, on any port. " \
         "Whoever sees such a call can repeat its signature. Tokens on the gRPC port always need TLS.")      \
  OPTION(int32_t, guesses_per_second, 20, Between(1, 1000000), kRestart,                                     \
         "Wrong signatures with one access key from one address that are answered in a second. Others wait " \
         "for their turn. Whoever has signed correctly from there never waits.")
FULMAR_OPTIONS(SecurityOptions, "security", "", SECURITY_OPTIONS);

// A section of its own, because earlier programs pass over the variables of a section that they do not know.
#define ZONE_OPTIONS(OPTION)                                                                                           \
  OPTION(std::string, name, "", Any(), kRestart,                                                                       \
         "The zone in which this process runs: machines that can fail together (docs/zones.md). Empty: not known.")    \
  OPTION(std::string, kubernetes_node, "", Any(), kRestart,                                                            \
         "Without zone.name: the Kubernetes node whose label topology.kubernetes.io/zone is the zone. The pod's "      \
         "service account needs the right to get nodes.")                                                              \
  OPTION(std::string, kubernetes_account, "/var/run/secrets/kubernetes.io/serviceaccount", NotEmpty(), kRestart,       \
         "Folder with the files token and ca.crt of that service account.")
FULMAR_OPTIONS(ZoneOptions, "zone", "", ZONE_OPTIONS);

#define LOGGING_OPTIONS(OPTION)                                                                                  \
  OPTION(std::string, level, "info", OneOf("debug", "info", "warn", "error"), kLive,                             \
         "The least important lines that are logged. To change it at run time, use fulmarctl log-level, or "     \
         "change the file and send SIGHUP.")                                                                     \
  OPTION(std::string, format, "json", OneOf("json", "text"), kRestart,                                           \
         "json for programs, text for people. Both go to stderr.")
FULMAR_OPTIONS(LoggingOptions, "logging", "", LOGGING_OPTIONS);

#define METRICS_OPTIONS(OPTION)                                                                                     \
  OPTION(int32_t, max_series, 1000, Between(0, 1000000), kRestart,                                                  \
         "Maximum number of pairs of group and topic with metrics of their own. All others are counted together "   \
         "as \"other\".")
FULMAR_OPTIONS(MetricsOptions, "metrics", "", METRICS_OPTIONS);

#define DEFINITIONS_OPTIONS(OPTION)                                                                                              \
  OPTION(bool, auto_create_topics, true, Any(), kRestart, "Whether the server creates a missing topic when a client uses it.")   \
  OPTION(bool, auto_create_groups, true, Any(), kRestart,                                                                        \
         "Whether the server creates a missing consumer group when a client uses it.")                                           \
  OPTION(int32_t, auto_create_queues, 4, Between(1, 1024), kRestart,                                                             \
         "Queues per shard of the topics that are created in this way.")                                                         \
  OPTION(absl::Duration, keep_deleted, absl::Hours(24), Between(absl::ZeroDuration(), absl::Hours(24 * 365)), kRestart,          \
         "For how long a deleted topic, group or subscription can be brought back. The offset service reads this.")              \
  OPTION(int64_t, auto_create_max_topics, 10000, Between(int64_t{0}, int64_t{1} << 30), kRestart,                                \
         "Once there are this many topics, no more are created in this way, and clients get TOO_MANY_REQUESTS. The offset "      \
         "service reads this.")                                                                                                  \
  OPTION(int64_t, auto_create_max_groups, 10000, Between(int64_t{0}, int64_t{1} << 30), kRestart, "The same for consumer groups.")
FULMAR_OPTIONS(DefinitionsOptions, "definitions", "", DEFINITIONS_OPTIONS);

#define REGISTRY_OPTIONS(OPTION)                                                                                        \
  OPTION(std::vector<std::string>, offset_endpoints, {"127.0.0.1:8083"}, IsHostPort(), kRestart,                        \
         "Addresses of all replicas of the offset service.")                                                            \
  OPTION(std::string, route_mode, "gateway", OneOf("direct", "gateway"), kRestart,                                      \
         "gateway: clients send everything to the registries, which pass it on. direct: some clients send to the " \
         "brokers' advertised addresses; docs/operations.md says which. Standalone servers always use gateway.")    \
  OPTION(absl::Duration, hang_limit, absl::ZeroDuration(), ZeroOrBetween(absl::Seconds(1), absl::Minutes(10)), kRestart, \
         "A registry that hangs or is frozen for this long ends, so that its clients go to another one. Set it to "     \
         "1500ms if there are several registries and something starts them again. 0: no limit.")                        \
  OPTION(std::string, classic_address, "", HostPortOrEmpty(), kRestart,                                                 \
         "Address of a load balancer in front of all registries. Classic clients are told to send everything there, "   \
         "in both route modes, so that they go on at once when a registry or a leader is lost. Empty: there is none.")
FULMAR_OPTIONS(RegistryOptions, "registry", "", REGISTRY_OPTIONS);

// Of a log that several processes keep together. A standalone server takes its lists from server.peers.
#define REPLICA_OPTIONS(OPTION, WHOSE)                                                                                              \
  OPTION(std::vector<std::string>, replicas, {}, AreReplicas(), kRestart,                                                           \
         "All replicas of " WHOSE ", including this one: 1@HOST:PORT,2@HOST:PORT,3@HOST:PORT. A replica keeps its id, but its "     \
         "address can change. Empty: there is only this one.")                                                                      \
  OPTION(int64_t, replica_id, 0, Between(int64_t{0}, int64_t{1} << 53), kRestart,                                                   \
         "The id of this replica. 0: the one that has the address server.advertise.")                                               \
  OPTION(bool, replica_joins, false, Any(), kRestart,                                                                               \
         "Whether this replica is a new one that waits until fulmarctl shard add adds it to an existing log, for example as a "     \
         "copy without a vote. Otherwise it takes part by itself, even after it has lost its disk.")                                \
  OPTION(absl::Duration, replica_election_timeout, absl::Seconds(1), Between(absl::Milliseconds(500), absl::Minutes(1)), kRestart,  \
         "When the leader has been silent for this long (up to twice as long), the others choose a new one. All replicas need the " \
         "same value.")

#define SCRUB_OPTION(OPTION)                                                                                                        \
  OPTION(absl::Duration, log_scrub_interval, absl::Hours(24), Between(absl::ZeroDuration(), absl::Hours(24 * 365)), kRestart,       \
         "Time between two checks of the whole log and of its index for damage. Each reads 16 MiB a second, and the server repairs " \
         "what it finds. 0: no checks.")

#define BROKER_OPTIONS(OPTION)                                                                                                      \
  OPTION(std::string, shard, "shard-0", NotEmpty(), kRestart,                                                                       \
         "Name of the shard, which routes show as the name of the broker. Never change it.")                                        \
  OPTION(std::vector<std::string>, registries, {"127.0.0.1:8081"}, IsHostPort(), kRestart, "Addresses of all registries.")          \
  OPTION(std::vector<std::string>, offset_endpoints, {"127.0.0.1:8083"}, IsHostPort(), kRestart,                                    \
         "Addresses of all replicas of the offset service.")                                                                        \
  REPLICA_OPTIONS(OPTION, "the shard")                                                                                              \
  OPTION(int64_t, log_segment_bytes, 256_MiB, Between(1_MiB, 2048_MiB), kRestart,                                                   \
         "Size at which the log starts a new segment file.")                                                                        \
  SCRUB_OPTION(OPTION)                                                                                                              \
  OPTION(int64_t, log_cache_bytes, 64_MiB, Between(1_MiB, 65536_MiB), kRestart,                                                     \
         "Memory for recent records, from which consumers are served.")                                                             \
  OPTION(int64_t, log_max_pending_bytes, 64_MiB, Between(1_MiB, 4096_MiB), kRestart,                                                \
         "Maximum size of the records that wait for the disk. Above it, sends get TOO_MANY_REQUESTS.")                              \
  OPTION(absl::Duration, log_async_flush_interval, absl::Milliseconds(20), Between(absl::Milliseconds(1), absl::Seconds(10)),       \
         kRestart,                                                                                                                  \
         "How long messages of topics with async durability may wait until they are on the disk. Until then, a power failure can "  \
         "lose them.")                                                                                                              \
  OPTION(int32_t, receive_max_batch, 32, Between(1, 1024), kRestart, "Maximum number of messages in one answer to a receive.")      \
  OPTION(absl::Duration, receive_min_invisible_duration, absl::Seconds(10), Between(absl::Milliseconds(1), absl::Hours(12)),        \
         kRestart,                                                                                                                  \
         "Shortest invisible time that a receive can ask for.")                                                                     \
  OPTION(absl::Duration, receive_max_invisible_duration, absl::Hours(12), Between(absl::Seconds(1), absl::Hours(24 * 30)),          \
         kRestart,                                                                                                                  \
         "Longest invisible time that a receive or a change can ask for.")                                                          \
  OPTION(absl::Duration, receive_auto_renew_duration, absl::Seconds(60), Between(absl::Seconds(1), absl::Hours(12)), kRestart,      \
         "Invisible time of the messages that push consumers hold. The server renews it for as long as the client lives.")          \
  OPTION(absl::Duration, receive_auto_renew_limit, absl::Hours(3), Between(absl::Seconds(1), absl::Hours(24 * 30)), kRestart,       \
         "After this time, a push consumer's message is delivered again even if the client still lives.")                           \
  OPTION(absl::Duration, receive_min_retry_delay, absl::Seconds(1), Between(absl::ZeroDuration(), absl::Minutes(10)), kRestart,     \
         "Shortest delay after a negative acknowledgement. Shorter ones are extended to it.")                                       \
  OPTION(int64_t, receive_max_parked, 20000, Between(1, 1000000), kRestart, "Maximum number of receives that wait for messages.")   \
  OPTION(int64_t, receive_max_in_flight_per_group, 100000, Between(1, 10000000), kRestart,                                          \
         "Maximum number of messages that the consumers of a group can hold without acknowledging them. At this limit, the group "  \
         "gets only retries.")                                                                                                      \
  OPTION(absl::Duration, receive_priority_age_step, absl::Minutes(1), Between(absl::ZeroDuration(), absl::Hours(24 * 30)),          \
         kRestart,                                                                                                                  \
         "In a topic of type priority, a message gains one level each time that it has waited this long. 0: never, so low "         \
         "priorities may wait forever.")                                                                                            \
  OPTION(int64_t, wrong_time, 0, AtLeast(int64_t{0}), kRestart,                                                                     \
         "Store times never go back, so a clock that was ahead leaves them in the future. To take them back to the clock, set "     \
         "this to the number that `fulmarctl cluster status` names. It has no effect at any other time.")                           \
  OPTION(absl::Duration, delay_horizon, absl::Hours(24 * 3653), Between(absl::Seconds(1), absl::Hours(24 * 36525)), kRestart,       \
         "How far ahead the delivery time of a delayed message can be. Later ones are refused with ILLEGAL_DELIVERY_TIME.")         \
  OPTION(classic::DelayLevels, delay_levels, classic::DelayLevels::Default(), AreDelayLevels(), kRestart,                           \
         "The delays of the levels that classic producers choose, as in RocketMQ's messageDelayLevel. A level beyond the last "     \
         "counts as the last. All brokers need the same value.")                                                                    \
  OPTION(int64_t, quota_topic_messages, 0, Between(int64_t{0}, int64_t{1} << 53), kRestart,                                         \
         "Messages per second that clients can send to a topic on this shard, unless the topic has a quota of its own. 0: no "      \
         "limit.")                                                                                                                  \
  OPTION(int64_t, quota_topic_bytes, 0, Between(int64_t{0}, int64_t{1} << 53), kRestart, "The same in bytes.")                      \
  OPTION(int64_t, quota_group_messages, 0, Between(int64_t{0}, int64_t{1} << 53), kRestart,                                         \
         "Messages per second that a group can receive from this shard, unless the group has a quota of its own. 0: no limit.")     \
  OPTION(int64_t, quota_group_bytes, 0, Between(int64_t{0}, int64_t{1} << 53), kRestart, "The same in bytes.")                      \
  OPTION(int64_t, quota_client_messages, 0, Between(int64_t{0}, int64_t{1} << 53), kRestart,                                        \
         "Messages per second that one client id can send to this shard, and as many that it can receive from it. 0: no limit.")    \
  OPTION(int64_t, quota_client_bytes, 0, Between(int64_t{0}, int64_t{1} << 53), kRestart, "The same in bytes.")                     \
  OPTION(absl::Duration, client_silence, absl::Milliseconds(broker::times::kSilenceMs), Between(absl::Seconds(1), absl::Hours(1)), kRestart,                    \
         "A client without open streams counts as gone when it has made no call for this long.")                                    \
  OPTION(absl::Duration, client_slow_silence, absl::Milliseconds(broker::times::kSlowSilenceMs), Between(absl::Seconds(1), absl::Hours(1)), kRestart,               \
         "The same for clients that send heartbeats rarely (Rust), and for clients that have open streams but make no calls.")      \
  OPTION(int64_t, client_max_broadcast, 1000, Between(1, 1000000), kRestart,                                                        \
         "Maximum number of clients in a broadcast group. Clients that are gone make room for new ones.")                           \
  OPTION(absl::Duration, client_broadcast_retention, absl::Milliseconds(broker::times::kKeptMs), AtLeast(absl::Minutes(1)), kRestart,                          \
         "How long a broadcast group reads a topic without a client that is gone before new clients no longer start at its place.") \
  OPTION(absl::Duration, route_lifetime, absl::Seconds(35), Between(absl::ZeroDuration(), absl::Hours(1)), kRestart,                \
         "How long clients may use an old route; they ask for a new one every 30 s. When a topic moves to another shard, the old "  \
         "shard still accepts messages for this long. New queues wait twice as long for BROADCASTING consumers.")                   \
  OPTION(absl::Duration, progress_flush_interval, absl::Milliseconds(100), Between(absl::ZeroDuration(), absl::Seconds(60)),        \
         kRestart,                                                                                                                  \
         "Acknowledgements are on the disk within this time. After a crash, those of the last interval may be lost, and their "     \
         "messages are delivered again. 0: an acknowledgement is answered only when it is on the disk.")                            \
  OPTION(absl::Duration, transaction_first_check, absl::Seconds(6), Between(absl::Milliseconds(100), absl::Hours(24)), kRestart,    \
         "When a half message has been neither committed nor rolled back for this long, its producer is asked for the first time, " \
         "unless the message sets another time.")                                                                                   \
  OPTION(absl::Duration, transaction_check_interval, absl::Seconds(30), Between(absl::Milliseconds(100), absl::Hours(24)),          \
         kRestart,                                                                                                                  \
         "Time between two such questions.")                                                                                        \
  OPTION(int32_t, transaction_max_checks, 15, Between(1, 1000000), kRestart,                                                        \
         "Number of questions that reach a producer. After them, the message is parked until somebody decides with fulmarctl "      \
         "transaction.")                                                                                                            \
  OPTION(absl::Duration, retention_time, absl::Hours(72), AtLeast(absl::Seconds(1)), kRestart,                                      \
         "Messages older than this are deleted, unless a group waits for them or their topic keeps them for longer.")               \
  OPTION(int64_t, retention_bytes, 0, AtLeast(int64_t{0}), kRestart,                                                                \
         "Size of the log above which its oldest messages are deleted, unless a group waits for them. 0: no limit.")                \
  OPTION(absl::Duration, retention_keep_unconsumed, absl::ZeroDuration(), AtLeast(absl::ZeroDuration()), kRestart,                  \
         "From this age on, the two limits above also delete messages that a group waits for, as RocketMQ does. 0: never.")         \
  OPTION(absl::Duration, retention_check_interval, absl::Seconds(30), Between(absl::Milliseconds(10), absl::Hours(1)), kRestart,    \
         "How often the server looks for messages to delete.")                                                                      \
  OPTION(int64_t, disk_warn_bytes, 1024_MiB, AtLeast(int64_t{0}), kRestart,                                                         \
         "With less free disk space, the broker warns in its log and its metrics.")                                                 \
  OPTION(int64_t, disk_refuse_bytes, 0, AtLeast(int64_t{0}), kRestart,                                                              \
         "With less free disk space, sends are refused. 0: only when there is no room for the next segment.")                       \
  OPTION(int64_t, disk_protect_bytes, 0, AtLeast(int64_t{0}), kRestart,                                                             \
         "Free disk space that the log never takes, so that the index and other programs go on.")                                   \
  OPTION(std::string, tier_location, "", Any(), kRestart,                                                                           \
         "Object storage for the log: s3://BUCKET/FOLDER, the same for all replicas. Empty: none.")                                 \
  OPTION(int64_t, tier_local_bytes, 10240_MiB, AtLeast(int64_t{0}), kRestart,                                                       \
         "How much of the closed segments stays on the disk. Older ones are read from object storage.")                             \
  OPTION(absl::Duration, tier_upload_interval, absl::Minutes(1), Between(absl::Seconds(1), absl::Hours(24)), kRestart,              \
         "How often the new part of the open segment is uploaded. Closed segments are uploaded at once.")                           \
  OPTION(int64_t, tier_cache_bytes, 64_MiB, Between(4_MiB, 4096_MiB), kRestart,                                                     \
         "Memory for what was read from object storage.")                                                                           \
  OPTION(int64_t, trace_bytes, 128_MiB, Between(int64_t{0}, 1048576_MiB), kRestart,                                                 \
         "Disk space for the history of messages (fulmarctl message trace), about 40 bytes for a message that is sent, delivered "  \
         "and acknowledged; less in batches. The oldest entries are deleted. 0: no history.")                                       \
  OPTION(int64_t, index_memtable_bytes, 32_MiB, Between(1_MiB, 1024_MiB), kRestart, "Write buffer of the index (RocksDB).")         \
  OPTION(std::string, index_format, "auto", OneOf("auto", "3"), kRestart,                                                           \
         "Format of the index. Both values mean format 3; the formats 1 and 2 are only read.")                                      \
  OPTION(int64_t, index_block_cache_bytes, 32_MiB, Between(1_MiB, 65536_MiB), kRestart, "Read cache of the index.")
FULMAR_OPTIONS(BrokerOptions, "broker", "replica log receive delay quota client progress transaction retention disk tier trace index", BROKER_OPTIONS);

#define OFFSET_OPTIONS(OPTION)                                                                                                  \
  REPLICA_OPTIONS(OPTION, "the offset service")                                                                                 \
  OPTION(int32_t, first_format_version, 0, ZeroOrBetween(4, 5), kRestart,                                                       \
         "Format version of a new cluster; 0: the newest. With 4, version 0.4.0 can open it until it is finalised.")            \
  OPTION(int64_t, log_segment_bytes, 64_MiB, Between(1_MiB, 2048_MiB), kRestart,                                                \
         "Size at which the log starts a new segment file.")                                                                    \
  SCRUB_OPTION(OPTION)                                                                                                          \
  OPTION(int64_t, index_memtable_bytes, 8_MiB, Between(1_MiB, 1024_MiB), kRestart, "Write buffer of the index (RocksDB).")      \
  OPTION(int64_t, index_block_cache_bytes, 8_MiB, Between(1_MiB, 65536_MiB), kRestart, "Read cache of the index.")
FULMAR_OPTIONS(OffsetOptions, "offset", "replica log index", OFFSET_OPTIONS);

#define CONSOLE_OPTIONS(OPTION)                                                                                                 \
  OPTION(std::string, listen, "auto", AutoNoneOrHostPort(), kRestart,                                                           \
         "Address of the web console and its HTTP API, on a standalone server or a registry. auto: 127.0.0.1:9480 for a "       \
         "standalone server if that is free, and none for a registry.")                                                         \
  OPTION(bool, read_only, true, Any(), kRestart, "Whether the console refuses all changes, whatever rights the user has.")      \
  OPTION(std::string, url, "", Any(), kRestart,                                                                                 \
         "The address that browsers use, such as https://ops.example.com/fulmar/. Without it, the console answers only for IP " \
         "addresses and localhost.")                                                                                            \
  OPTION(std::vector<std::string>, proxies, {}, Any(), kRestart,                                                                \
         "Addresses or networks of proxies whose headers X-Forwarded-For and X-Forwarded-Proto the console believes.")          \
  OPTION(bool, allow_plaintext, false, Any(), kRestart, "Whether users on other machines may log in without TLS.")
FULMAR_OPTIONS(ConsoleOptions, "console", "", CONSOLE_OPTIONS);

#define HTTP_OPTIONS(OPTION)                                                                                                  \
  OPTION(std::string, listen, "", HostPortOrEmpty(), kRestart,                                                                \
         "Address of the port for sending and receiving over HTTP and JSON, on a standalone server or a registry. Empty: none.") \
  OPTION(std::vector<std::string>, proxies, {}, Any(), kRestart,                                                              \
         "Addresses or networks of proxies whose headers X-Forwarded-For and X-Forwarded-Proto this port believes.")          \
  OPTION(bool, allow_plaintext, false, Any(), kRestart, "Whether users on other machines may log in without TLS.")
FULMAR_OPTIONS(HttpOptions, "http", "", HTTP_OPTIONS);

// All sections together.
struct ProcessOptions {
  ServerOptions server;
  SecurityOptions security;
  ZoneOptions zone;
  LoggingOptions logging;
  MetricsOptions metrics;
  ConsoleOptions console;
  HttpOptions http;
  DefinitionsOptions definitions;
  RegistryOptions registry;
  BrokerOptions broker;
  OffsetOptions offset;
  ArchiveOptions archive;
  MirrorOptions mirror;
  // These have no key. They follow the memory that the process may use (FitIntoMemory()).
  struct {
    int64_t waiting_work_bytes = 1024_MiB;
    int64_t dedup_table_bytes = 128_MiB;
  } shard_memory;

  void Join(common::OptionSet& set) {
    server.Join(set);
    security.Join(set);
    zone.Join(set);
    logging.Join(set);
    metrics.Join(set);
    console.Join(set);
    http.Join(set);
    definitions.Join(set);
    registry.Join(set);
    broker.Join(set);
    offset.Join(set);
    archive.Join(set);
    mirror.Join(set);
  }
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_PROCESS_OPTIONS_H_
