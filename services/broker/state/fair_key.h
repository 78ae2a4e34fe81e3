#ifndef FULMAR_BROKER_STATE_FAIR_KEY_H_
#define FULMAR_BROKER_STATE_FAIR_KEY_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "services/broker/state/message_record.h"
#include "services/index/definitions.h"

// A topic can name the user property by which fair groups take turns (TopicDefinition::fair_key). The leader writes the
// hash of its value into each record that it appends. So a message keeps its key when the setting changes, and an index
// needs no definition to be built again.
namespace fulmar::broker {

// The result is never 0. It differs from MessageGroupHash() of the same text, so a hash says in which rows it is.
uint64_t FairKeyHash(std::string_view value);

// Returns MessageView::key_hash for a message with these user properties, in a topic that has a fair key. All messages
// without the property share the hash of the empty value.
uint64_t FairKeyHashIn(const index::TopicDefinition& topic, std::string_view user);

// Adds that hash to a record that has none and no number yet. It does nothing if the topic has no fair key.
void AddFairKeyOf(const index::TopicDefinition& topic, std::string& record);

// Returns the text behind QueueEntry::fair_key() of a stored message, which is empty if it has no key.
std::string_view FairKeyName(const MessageView& message);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_FAIR_KEY_H_
