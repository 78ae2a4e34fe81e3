#include "services/registry/announcer.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "services/index/deleted.h"

namespace fulmar::registry {

struct Announcer::Shared : std::enable_shared_from_this<Announcer::Shared> {
  Shared(Options o, common::Executor& e, AskState a, index::DefinitionStore& d, std::vector<std::unique_ptr<AnnounceSink>> s)
      : options(std::move(o)), executor(e), ask_state(std::move(a)), definitions(d) {
    for (std::unique_ptr<AnnounceSink>& sink : s) registries.push_back({std::move(sink)});
  }

  struct Registry {
    std::unique_ptr<AnnounceSink> sink;
  };

  const Options options;
  common::Executor& executor;
  AskState ask_state;
  index::DefinitionStore& definitions;
  std::unique_ptr<index::DefinitionStore::Watch> watch;

  // On the executor only.
  std::vector<Registry> registries;
  absl::btree_map<std::string, index::TopicDefinition> topics;
  absl::btree_map<uint32_t, std::string> names;    // of those, by id
  absl::btree_map<std::string, uint64_t> deleted;  // name -> version
  std::set<std::string> changed;  // names, since the last Send(): a new topic must not cost a walk over all
  uint64_t log = 0;  // as last announced
  bool stopped = false;
  bool changed_soon = false;

  // Registries know topics by their names, so for them a name that a topic has left is deleted.
  void OnDefinition(index::DefinitionEvent event) {
    const index::TopicDefinition& topic = event.topic;
    const auto leave = [this](const std::string& name, uint64_t version) {
      OnName({.kind = index::DefinitionEvent::kTopicDeleted, .topic = {.name = name, .version = version}});
    };
    if (topic.deleted) leave(topic.deleted->name, topic.deleted->version);
    if (const auto name = names.find(topic.topic_id); name != names.end() && name->second != topic.name) {
      const index::TopicDefinition& known = topics.at(name->second);
      if (known.created == topic.created || index::IsHiddenName(topic.name)) leave(known.name, std::min(known.version, topic.version));
    }
    if (!index::IsHiddenName(topic.name)) OnName(std::move(event));
  }

  void OnName(index::DefinitionEvent event) {
    const bool is_deletion = event.kind == index::DefinitionEvent::kTopicDeleted;
    // The authority may have been started with older data; it hears from the shards what it has lost. What it gets back is announced again, because
    // a registry may have believed the older definition meanwhile.
    if (const auto known = topics.find(event.topic.name); known != topics.end() && known->second.version > event.topic.version) return;
    if (const auto known = deleted.find(event.topic.name); known != deleted.end() && known->second >= event.topic.version) return;
    if (const auto old = topics.extract(event.topic.name)) names.erase(old.mapped().topic_id);
    deleted.erase(event.topic.name);  // also when it was made again elsewhere: nobody must take that for deleted
    changed.insert(event.topic.name);
    if (is_deletion) deleted[event.topic.name] = event.topic.version;
    else if (index::IsHeldBy(event.topic, options.shard)) topics[names[event.topic.topic_id] = event.topic.name] = event.topic;
    else return;
    SendSoon();
  }

  // Once for all changes of this turn.
  void SendSoon() {
    if (std::exchange(changed_soon, true)) return;
    executor.Post([self = shared_from_this()] {
      self->changed_soon = false;
      self->AskAndSend();
    });
  }

  void AskAndSend() {
    if (stopped) return;
    ask_state([self = shared_from_this()](State state) {
      self->executor.Post([self, state] { self->Send(state); });
    });
  }

  template <class Map, class Visit>
  void ForAllOrChanged(const Map& map, bool all, Visit visit) const {
    if (all) {
      for (const auto& [name, value] : map) visit(name, value);
      return;
    }
    for (const std::string& name : changed) {
      if (const auto found = map.find(name); found != map.end()) visit(name, found->second);
    }
  }

  void Send(State state) {
    if (stopped) return;
    log = state.log;
    for (Registry& registry : registries) {
      Announcement announcement;
      announcement.full = registry.sink->TakeFresh();
      announcement.shard = options.shard;
      announcement.replica = options.replica;
      announcement.term = state.term;
      announcement.leader = state.leader;
      announcement.serving = state.serving;
      announcement.claiming = state.claiming;
      announcement.endpoint = options.endpoint;
      announcement.version = options.version;
      announcement.lease = options.lease;
      announcement.log = state.log;
      // Not only those with a higher version than the last: a definition that a shard has given back keeps its own.
      ForAllOrChanged(topics, announcement.full, [&](const std::string&, const index::TopicDefinition& topic) {
        announcement.topics.push_back(topic);
      });
      ForAllOrChanged(deleted, announcement.full, [&](const std::string& name, uint64_t version) {
        announcement.deleted_topics.emplace_back(name, version);
      });
      registry.sink->Send(announcement);
    }
    changed.clear();
  }

  void Period() {
    if (stopped) return;
    AskAndSend();
    executor.After(options.period, [self = shared_from_this()] { self->Period(); });
  }
};

Announcer::Announcer(Options options, common::Executor& executor, AskState ask_state, index::DefinitionStore& definitions,
                     std::vector<std::unique_ptr<AnnounceSink>> sinks)
    : shared_(std::make_shared<Shared>(std::move(options), executor, std::move(ask_state), definitions, std::move(sinks))) {}

Announcer::~Announcer() {
  shared_->watch.reset();
  shared_->executor.Post([shared = shared_] { shared->stopped = true; });
}

void Announcer::Start() {
  std::weak_ptr<Shared> weak = shared_;
  shared_->watch = shared_->definitions.WatchDefinitions(0, [weak](index::DefinitionEvent event) {
    if (event.kind != index::DefinitionEvent::kTopic && event.kind != index::DefinitionEvent::kTopicDeleted) return;
    std::shared_ptr<Shared> shared = weak.lock();
    if (shared == nullptr) return;
    shared->executor.Post([shared, event = std::move(event)]() mutable { shared->OnDefinition(std::move(event)); });
  });
  shared_->executor.Post([shared = shared_] { shared->Period(); });
}

void Announcer::Add(std::unique_ptr<AnnounceSink> sink) {
  shared_->registries.push_back({std::move(sink)});
  shared_->SendSoon();
}

void Announcer::Remove(const AnnounceSink* sink) {
  std::erase_if(shared_->registries, [sink](const Shared::Registry& registry) { return registry.sink.get() == sink; });
}

void Announcer::Changed() {
  shared_->executor.Post([shared = shared_] { shared->AskAndSend(); });
}

void Announcer::Stop(absl::AnyInvocable<void() &&> done) {
  shared_->executor.Post([shared = shared_, done = std::move(done)]() mutable {
    if (!std::exchange(shared->stopped, true)) {
      for (Shared::Registry& registry : shared->registries) registry.sink->Leave(shared->options.shard, shared->options.replica, shared->log);
    }
    std::move(done)();
  });
}

}  // namespace fulmar::registry
