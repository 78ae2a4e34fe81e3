#include "services/client/protocol/v2_convert.h"

#include <google/protobuf/unknown_field_set.h>
#include <zlib.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <map>
#include <utility>

#include "fulmar/stream/v1/stream.pb.h"

namespace fulmar::client::internal {
namespace {

constexpr size_t kMaxInflatedBytes = 16 << 20;  // four times the largest body

// Other clients can name times that nanoseconds cannot hold.
std::chrono::nanoseconds NanosOf(int64_t seconds, int32_t nanos) {
  constexpr int64_t kMaxSeconds = 9'000'000'000;
  return std::chrono::seconds(std::clamp(seconds, -kMaxSeconds, kMaxSeconds)) + std::chrono::nanoseconds(nanos);
}

Duration DurationOf(const google::protobuf::Duration& time) {
  return std::chrono::ceil<Duration>(NanosOf(time.seconds(), time.nanos()));
}

// Clients label both gzip and zlib as GZIP. False: the body stays as it is.
bool Inflate(std::string& body) {
  constexpr int kEitherHeader = 32;
  z_stream stream{};
  if (inflateInit2(&stream, MAX_WBITS + kEitherHeader) != Z_OK) return false;
  stream.next_in = reinterpret_cast<Bytef*>(body.data());
  stream.avail_in = static_cast<uInt>(body.size());
  std::string plain;
  int state = Z_OK;
  while (state == Z_OK && plain.size() < kMaxInflatedBytes) {
    plain.resize(std::min(2 * (plain.size() + body.size()), kMaxInflatedBytes));
    stream.next_out = reinterpret_cast<Bytef*>(plain.data()) + stream.total_out;
    stream.avail_out = static_cast<uInt>(plain.size() - stream.total_out);
    state = inflate(&stream, Z_NO_FLUSH);
  }
  plain.resize(stream.total_out);
  inflateEnd(&stream);
  if (state == Z_STREAM_END) body = std::move(plain);
  return state == Z_STREAM_END;
}

void ReadTtl(Message& message) {
  if (message.properties.empty()) return;
  const auto found = message.properties.find(kTtlProperty);
  if (found == message.properties.end()) return;
  const std::string& text = found->second;
  int64_t ms = 0;
  if (std::from_chars(text.data(), text.data() + text.size(), ms).ec == std::errc()) message.ttl = Duration(ms);
}

using google::protobuf::UnknownField;

// The field that Fulmar adds to some messages of the official protocol.
constexpr int kAdditionField = 1000;
// Routes and assignments have a second one.
constexpr int kAwayShardField = 1001;

// Null: it is not there.
const UnknownField* AdditionTo(const google::protobuf::Message& answer, UnknownField::Type type) {
  const google::protobuf::UnknownFieldSet& fields = answer.GetReflection()->GetUnknownFields(answer);
  for (int i = 0; i < fields.field_count(); ++i)
    if (fields.field(i).number() == kAdditionField && fields.field(i).type() == type) return &fields.field(i);
  return nullptr;
}

std::vector<Duration> DelaysOf(const pb::RetryPolicy& policy) {
  constexpr size_t kMaxSteps = 32;
  std::vector<Duration> delays;
  for (const auto& delay : policy.customized_backoff().next()) delays.push_back(DurationOf(delay));
  if (!policy.has_exponential_backoff()) return delays;
  const pb::ExponentialBackoff& backoff = policy.exponential_backoff();
  const auto most = static_cast<double>(DurationOf(backoff.max()).count());
  for (auto ms = static_cast<double>(DurationOf(backoff.initial()).count()); delays.size() < kMaxSteps;
       ms *= backoff.multiplier())
    delays.emplace_back(std::llround(std::min(most, ms)));
  return delays;
}

}  // namespace

google::protobuf::Duration ToProto(Duration duration) {
  google::protobuf::Duration out;
  out.set_seconds(duration.count() / 1000);
  out.set_nanos(static_cast<int32_t>(duration.count() % 1000) * 1'000'000);
  return out;
}

google::protobuf::Timestamp ToProto(Time time) {
  const auto since = std::max(time, Time()).time_since_epoch();
  google::protobuf::Timestamp out;
  out.set_seconds(since / std::chrono::seconds(1));
  out.set_nanos(static_cast<int32_t>(std::chrono::nanoseconds(since % std::chrono::seconds(1)).count()));
  return out;
}

pb::FilterExpression ToProto(const Filter& filter) {
  pb::FilterExpression out;
  out.set_type(filter.kind == Filter::Kind::kSql ? pb::SQL : pb::TAG);
  out.set_expression(filter.expression);
  return out;
}

pb::ClientType ToProto(Role role) {
  switch (role) {
    case Role::kProducer:
      return pb::PRODUCER;
    case Role::kPush:
      return pb::PUSH_CONSUMER;
    case Role::kSimple:
      return pb::SIMPLE_CONSUMER;
    case Role::kPull:
      return pb::PULL_CONSUMER;
  }
  return pb::CLIENT_TYPE_UNSPECIFIED;
}

stream::v1::Fence ToProto(Fence fence) {
  stream::v1::Fence out;
  out.set_producer(fence.producer);
  out.set_generation(fence.generation);
  out.set_epoch(fence.epoch);
  return out;
}

pb::SyncLiteSubscriptionRequest ToProto(const ChannelChange& change) {
  using Kind = ChannelStart::Kind;
  pb::SyncLiteSubscriptionRequest out;
  out.set_action(static_cast<pb::LiteSubscriptionAction>(change.action));
  for (const std::string& name : change.names) out.add_lite_topic_set(name);
  const auto [kind, number] = change.start;
  if (kind == Kind::kFirst) out.mutable_offset_option()->set_policy(pb::OffsetOption::MIN);
  if (kind == Kind::kEnd) out.mutable_offset_option()->set_policy(pb::OffsetOption::MAX);
  if (kind == Kind::kOffset) out.mutable_offset_option()->set_offset(number);
  if (kind == Kind::kLast) out.mutable_offset_option()->set_tail_n(number);
  if (kind == Kind::kTime) out.mutable_offset_option()->set_timestamp(number);
  return out;
}

std::string AsAddition(Fence fence) {
  google::protobuf::UnknownFieldSet fields;
  fields.AddLengthDelimited(kAdditionField, ToProto(fence).SerializeAsString());
  std::string bytes;
  (void)fields.SerializeToString(&bytes);
  return bytes;
}

std::string AsMarkOfRepeat(Duration first_sent_ago) {
  constexpr int kPassingField = 1001, kAgoField = 2;
  google::protobuf::UnknownFieldSet passing, fields;
  passing.AddVarint(kAgoField, static_cast<uint64_t>(first_sent_ago.count()));
  std::string bytes;
  (void)passing.SerializeToString(&bytes);
  fields.AddLengthDelimited(kPassingField, bytes);
  (void)fields.SerializeToString(&bytes);
  return bytes;
}

void AddFlag(google::protobuf::Message& request) {
  request.GetReflection()->MutableUnknownFields(&request)->AddVarint(kAdditionField, 1);
}

bool HasFlag(const google::protobuf::Message& answer) {
  return AdditionTo(answer, UnknownField::TYPE_VARINT) != nullptr;
}

pb::Resource NameFor(const Rpc& rpc, const std::string& name) {
  pb::Resource out;
  out.set_resource_namespace(rpc.dialer().options().resource_namespace);
  out.set_name(name);
  return out;
}

pb::MessageQueue QueueFor(const Rpc& rpc, const Place& place, int queue) {
  pb::MessageQueue out;
  *out.mutable_topic() = NameFor(rpc, place.topic);
  out.set_id(queue);
  out.mutable_broker()->set_name(place.shard);
  *out.mutable_broker()->mutable_endpoints() = EndpointsOf(place.address);
  return out;
}

pb::Settings SettingsFor(const Rpc& rpc, const Profile& profile, const std::string& address) {
  pb::Settings out;
  out.set_client_type(ToProto(profile.role));
  *out.mutable_access_point() = EndpointsOf(address);
  *out.mutable_request_timeout() = ToProto(rpc.dialer().options().request_timeout);
  out.mutable_user_agent()->set_language(pb::CPP);
  out.mutable_user_agent()->set_version("fulmar-" FULMAR_CLIENT_VERSION);
  out.mutable_user_agent()->set_hostname(HostName());
  if (profile.role == Role::kProducer) {
    pb::Publishing& publishing = *out.mutable_publishing();
    for (const Subscription& one : profile.subscriptions) *publishing.add_topics() = NameFor(rpc, one.topic);
    return out;
  }
  *out.mutable_subscription()->mutable_group() = NameFor(rpc, profile.group);
  for (const Subscription& one : profile.subscriptions) {
    pb::SubscriptionEntry& entry = *out.mutable_subscription()->add_subscriptions();
    *entry.mutable_topic() = NameFor(rpc, one.topic);
    *entry.mutable_expression() = ToProto(one.filter);
  }
  return out;
}

Time TimeAt(int64_t seconds, int32_t nanos) {
  return Time(std::chrono::floor<Time::duration>(NanosOf(seconds, nanos)));
}

void Complete(ReceivedMessage& message) {
  message.compressed = message.compressed && !Inflate(message.body);
  message.attempt = std::max(1, message.attempt);
  ReadTtl(message);
}

ReceivedMessage Take(pb::Message& message) {
  pb::SystemProperties& system = *message.mutable_system_properties();
  ReceivedMessage out;
  out.topic = message.topic().name();
  out.body = std::move(*message.mutable_body());
  out.compressed = system.body_encoding() > pb::IDENTITY;
  out.tag = system.tag();
  out.keys.assign(system.keys().begin(), system.keys().end());
  for (const auto& property : message.user_properties()) out.properties.emplace(property.first, property.second);
  out.message_group = system.message_group();
  out.channel = system.lite_topic();
  if (system.has_delivery_timestamp()) out.deliver_at = TimeOf(system.delivery_timestamp());
  if (system.has_priority()) out.priority = system.priority();
  out.trace_context = system.trace_context();
  out.id = std::move(*system.mutable_message_id());
  out.attempt = system.delivery_attempt();
  out.queue = system.queue_id();
  out.offset = system.queue_offset();
  out.sent_at = TimeOf(system.born_timestamp());
  out.stored_at = TimeOf(system.store_timestamp());
  out.sender_host = std::move(*system.mutable_born_host());
  out.dead_letter_of = system.dead_letter_queue().topic();
  if (system.has_receipt_handle()) out.receipt.handle = std::move(*system.mutable_receipt_handle());
  Complete(out);
  return out;
}

std::vector<ReceivedMessage> Take(std::vector<pb::Message>& messages) {
  std::vector<ReceivedMessage> out;
  out.reserve(messages.size());
  for (pb::Message& message : messages) out.push_back(Take(message));
  return out;
}

std::string TopicKeyOf(const pb::PullMessageResponse& last_part) {
  const UnknownField* const key = AdditionTo(last_part, UnknownField::TYPE_LENGTH_DELIMITED);
  return key == nullptr ? "" : std::string(key->length_delimited());
}

std::string TopicOf(const Rpc& rpc, const pb::NotifyUnsubscribeLiteCommand& lost) {
  const UnknownField* const field = AdditionTo(lost, UnknownField::TYPE_LENGTH_DELIMITED);
  const std::string topic = field == nullptr ? "" : std::string(field->length_delimited());
  const std::string prefix = rpc.dialer().options().resource_namespace + "%";
  return topic.substr(topic.starts_with(prefix) ? prefix.size() : 0);
}

Time TimeOf(const google::protobuf::Timestamp& time) { return TimeAt(time.seconds(), time.nanos()); }

Duration MessageTtlOf(const pb::QueryAssignmentResponse& response) {
  const UnknownField* const ms = AdditionTo(response, UnknownField::TYPE_VARINT);
  return Duration(ms == nullptr ? 0 : std::min<uint64_t>(ms->varint(), kForever.count()));
}

Settings FromProto(const pb::Settings& settings) {
  Settings out{.client_keeps_order = settings.subscription().fifo(),
               .is_broadcast = HasFlag(settings.subscription()),
               .takes_unseen = HasFlag(settings.backoff_policy()),
               .retry_delays = DelaysOf(settings.backoff_policy())};
  if (const int batch = settings.subscription().receive_batch_size(); batch > 0) out.receive_batch = batch;
  if (const int attempts = settings.backoff_policy().max_attempts(); attempts > 0) out.max_attempts = attempts;
  return out;
}

Result<Route> RouteOf(const std::string& topic, const std::vector<pb::MessageQueue>& queues) {
  std::map<std::string, Shard> shards;
  for (const pb::MessageQueue& queue : queues) {
    if (queue.broker().id() != 0) continue;  // a slave of RocketMQ
    std::string name = queue.broker().name();
    const bool is_detour = name.ends_with(kDetourSuffix);
    if (is_detour) name.resize(name.size() - kDetourSuffix.size());
    Shard& shard = shards[name];
    shard.name = name;
    (is_detour ? shard.detour : shard.address) = AddressOf(queue);
    shard.readable |= queue.permission() == pb::READ || queue.permission() == pb::READ_WRITE;
    shard.writable |= queue.permission() == pb::WRITE || queue.permission() == pb::READ_WRITE;
    if (!is_detour) shard.queues.push_back(queue.id());
  }
  Route route;
  for (auto& [name, shard] : shards)
    if (!shard.address.empty()) route.push_back(std::move(shard));
  if (route.empty()) return EmptyRoute(topic);
  return route;
}

void AddAwayShards(const google::protobuf::Message& response, const std::string& address, Route& route) {
  const google::protobuf::UnknownFieldSet& fields = response.GetReflection()->GetUnknownFields(response);
  for (int i = 0; i < fields.field_count(); ++i) {
    if (fields.field(i).number() == kAwayShardField && fields.field(i).type() == UnknownField::TYPE_LENGTH_DELIMITED)
      route.push_back({.name = std::string(fields.field(i).length_delimited()), .address = address, .is_away = true});
  }
  std::sort(route.begin(), route.end(), [](const Shard& a, const Shard& b) { return a.name < b.name; });
}

Status EmptyRoute(const std::string& topic) {
  return {Code::kUnavailable, "the route of topic '" + topic + "' names no broker"};
}

Status WrongEntries(const std::string& address) {
  return {Code::kInternal, "the answer of " + address + " does not have one entry for each message"};
}

}  // namespace fulmar::client::internal
