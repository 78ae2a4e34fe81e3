#include "services/members/log_addresses.h"

#include <utility>

namespace fulmar::members {

bool IsAddress(const std::string& address) {
  return !address.empty() && !address.starts_with("0.0.0.0:") && !address.starts_with("[::]:");
}

LogAddresses::LogAddresses(uint64_t own, Addresses configured, const Addresses& stored)
    : own_(own), configured_(std::move(configured)), addresses_(stored.empty() ? configured_ : stored) {
  for (const auto& [id, address] : configured_) expected_.insert(id);
  addresses_.erase(own_);  // This process may have moved since.
  if (configured_.contains(own_)) addresses_[own_] = configured_[own_];
}

void LogAddresses::SetMembers(std::set<uint64_t> members) {
  members_ = std::move(members);
  for (const uint64_t id : members_) expected_.erase(id);
}

void LogAddresses::Hint(uint64_t id, const std::string& address) {
  constexpr size_t kMostHints = 64;
  constexpr int kRoundsOfHint = 2;  // One may be under way.
  if (id != own_ && !answering_.contains(id) && IsAddress(address) && hints_.size() < kMostHints)
    hints_[address] = kRoundsOfHint;
}

void LogAddresses::Hear(const v1::Card& caller) {
  Hint(caller.replica(), caller.address());
  for (const v1::Member& member : caller.members()) Hint(member.id(), member.address());
}

void LogAddresses::Meet(const Addresses& announced) {
  for (const auto& [id, address] : announced) {
    if (!answering_.contains(id)) addresses_[id] = address;
  }
}

std::set<std::string> LogAddresses::ToAsk() const {
  std::set<std::string> wanted;
  for (const auto& [address, rounds] : hints_) wanted.insert(address);
  for (const auto& [id, address] : addresses_) {
    if (id != own_) wanted.insert(address);
  }
  for (const auto& [id, address] : configured_) {
    if (id != own_ && !answering_.contains(id)) wanted.insert(address);
  }
  return wanted;
}

void LogAddresses::Take(const Answers& answers, absl::FunctionRef<bool(const v1::Card&)> is_replica) {
  std::map<std::string, const v1::Card*> cards;
  for (const auto& [address, answer] : answers) {
    if (answer.card && answer.card->replica() != own_ && is_replica(*answer.card)) cards[address] = &*answer.card;
  }
  answering_.clear();
  for (const auto& [id, address] : addresses_) {
    if (cards.contains(address) && cards[address]->replica() == id) answering_.insert(id);
  }
  for (const auto& [address, card] : cards) {
    if (answering_.insert(card->replica()).second) addresses_[card->replica()] = address;
  }
  for (auto& [address, rounds] : hints_) --rounds;
  std::erase_if(hints_, [](const auto& hint) { return hint.second == 0; });
  for (const auto& [address, card] : cards) {
    for (const v1::Member& member : card->members()) {
      if (member.id() != own_ && IsAddress(member.address())) addresses_.emplace(member.id(), member.address());
      Hint(member.id(), member.address());
    }
  }
  DropGone(answers);
}

void LogAddresses::DropStranger(const std::string& address) {
  if (members_.empty()) return;
  std::erase_if(addresses_, [&](const auto& replica) { return replica.second == address && !IsMissed(replica.first); });
}

void LogAddresses::DropGone(const Answers& answers) {
  if (members_.empty()) return;
  std::erase_if(addresses_, [&](const auto& replica) {
    const auto& [id, address] = replica;
    if (IsMissed(id) || answering_.contains(id)) return false;
    const auto answer = answers.find(address);
    return answer != answers.end() && !answer->second.silence.empty();
  });
}

}  // namespace fulmar::members
