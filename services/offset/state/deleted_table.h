#ifndef FULMAR_OFFSET_DELETED_TABLE_H_
#define FULMAR_OFFSET_DELETED_TABLE_H_

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "services/index/deleted.h"
#include "services/index/ports.h"

namespace fulmar::offset {

template <class Definition>
inline constexpr index::DeletedRef::Kind kKindOf =
    std::is_same_v<Definition, index::TopicDefinition> ? index::DeletedRef::kTopic : index::DeletedRef::kGroup;

// Finds the deleted ones among the definitions by the name that they had, and by what is to happen to them next.
class DeletedTable {
 public:
  using Ref = index::DeletedRef;

  // Both do nothing for a definition that is not deleted.
  template <class Definition>
  void Add(const Definition& definition) {
    if (!definition.deleted) return;
    const Ref ref = RefOf(definition);
    rows_[ref] = *definition.deleted;
    if (ref.kind == Ref::kTopic) ++topics_;
    if (definition.deleted->is_confirmed) {
      confirmed_.emplace(definition.deleted->until, ref);
    } else {
      unconfirmed_.insert(ref);
    }
  }
  template <class Definition>
  void Remove(const Definition& definition) {
    if (!definition.deleted) return;
    const Ref ref = RefOf(definition);
    rows_.erase(ref);
    if (ref.kind == Ref::kTopic) --topics_;
    confirmed_.erase({definition.deleted->until, ref});
    unconfirmed_.erase(ref);
  }

  std::vector<Ref> WithName(Ref::Kind kind, const std::string& name) const {
    std::vector<Ref> found;
    for (auto row = rows_.lower_bound({kind, name});
         row != rows_.end() && row->first.kind == kind && row->first.name == name; ++row)
      found.push_back(row->first);
    return found;
  }
  const std::map<Ref, index::Deleted>& rows() const { return rows_; }
  const std::set<Ref>& unconfirmed() const { return unconfirmed_; }
  // They are ordered by the end of their time.
  const std::set<std::pair<absl::Time, Ref>>& confirmed() const { return confirmed_; }
  size_t topics() const { return topics_; }
  size_t groups() const { return rows_.size() - topics_; }

 private:
  template <class Definition>
  static Ref RefOf(const Definition& definition) {
    return {kKindOf<Definition>, definition.deleted->name, index::IdOf(definition)};
  }

  std::map<Ref, index::Deleted> rows_;
  std::set<Ref> unconfirmed_;
  std::set<std::pair<absl::Time, Ref>> confirmed_;
  size_t topics_ = 0;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_DELETED_TABLE_H_
