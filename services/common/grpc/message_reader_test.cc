#include "services/common/grpc/message_reader.h"

#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace fulmar::common {
namespace {

using ::testing::ElementsAre;
using Result = MessageReader::Result;

std::string Framed(const std::string& message) {
  return std::string({0, 0, 0, static_cast<char>(message.size() >> 8), static_cast<char>(message.size())}) + message;
}

std::vector<std::string> TakeAll(MessageReader& reader) {
  std::vector<std::string> messages;
  for (std::string_view message; reader.Next(message) == Result::kMessage;) messages.emplace_back(message);
  return messages;
}

TEST(MessageReaderTest, AMessageInOnePieceIsNotCopied) {
  MessageReader reader(100);
  const std::string bytes = Framed("hello");

  reader.Add(bytes);
  std::string_view message;
  ASSERT_EQ(reader.Next(message), Result::kMessage);

  EXPECT_EQ(message.data(), bytes.data() + 5);
  EXPECT_EQ(message, "hello");
  EXPECT_EQ(reader.kept_bytes(), 0u);
}

TEST(MessageReaderTest, MessagesAreFoundWhereverTheBytesAreCut) {
  const std::string bytes = Framed("one") + Framed("") + Framed(std::string(300, 'x')) + Framed("four");
  for (size_t piece = 1; piece <= bytes.size(); ++piece) {
    MessageReader reader(300);
    std::vector<std::string> messages;
    for (size_t at = 0; at < bytes.size(); at += piece) {
      const std::string part = bytes.substr(at, piece);  // gone after the round
      reader.Add(part);
      for (std::string& message : TakeAll(reader)) messages.push_back(std::move(message));
      reader.Keep();
    }

    ASSERT_THAT(messages, ElementsAre("one", "", std::string(300, 'x'), "four")) << piece;
    ASSERT_EQ(reader.kept_bytes(), 0u);
  }
}

// As of a client that sends ahead of what is read.
TEST(MessageReaderTest, WhatIsNotTakenYetIsKept) {
  MessageReader reader(100);
  std::string_view message;
  const auto add = [&reader](const std::string& bytes) {
    reader.Add(bytes);
    reader.Keep();
  };
  for (const char* text : {"a", "b", "c"}) add(Framed(text));

  ASSERT_EQ(reader.Next(message), Result::kMessage);
  EXPECT_EQ(message, "a");
  add(Framed("d"));

  EXPECT_THAT(TakeAll(reader), ElementsAre("b", "c", "d"));
}

// As replicas do: what they are sent lies in a log's memory for a while.
TEST(MessageReaderTest, MessagesCanBeKeptWhereverTheBytesAreCut) {
  const std::vector<std::string> texts = {"one", std::string(300, 'x'), std::string(5000, 'y'), "four", std::string(400, 'z')};
  std::string bytes;
  for (const std::string& text : texts) bytes += Framed(text);
  for (size_t piece = 1; piece <= bytes.size(); piece += piece / 10 + 1) {
    MessageReader reader(5000);
    std::vector<SharedBytes> kept;
    for (size_t at = 0; at < bytes.size(); at += piece) {
      const std::string part = bytes.substr(at, piece);
      reader.Add(part);
      for (std::string_view message; reader.Next(message) == Result::kMessage;) kept.push_back(reader.Own());
      reader.Keep();
    }

    ASSERT_EQ(kept.size(), texts.size()) << piece;
    for (size_t i = 0; i < kept.size(); ++i) ASSERT_EQ(kept[i].view(), texts[i]) << piece;
    ASSERT_EQ(reader.kept_bytes(), 0u);
  }
}

TEST(MessageReaderTest, ALongMessageThatCameInPiecesIsNotCopiedToBeKept) {
  MessageReader reader(5000);
  const std::string bytes = Framed(std::string(5000, 'x')) + Framed("next");
  reader.Add(std::string_view(bytes).substr(0, 3000));
  reader.Keep();

  reader.Add(std::string_view(bytes).substr(3000));
  std::string_view message;
  ASSERT_EQ(reader.Next(message), Result::kMessage);
  const char* const at = message.data();

  EXPECT_EQ(reader.Own().view().data(), at);
  EXPECT_THAT(TakeAll(reader), ElementsAre("next"));
}

TEST(MessageReaderTest, LongMessagesThatPiledUpAreNotCopiedToBeKept) {
  MessageReader reader(5000);
  std::string bytes;
  for (const char c : {'a', 'b', 'c', 'd'}) bytes += Framed("short") + Framed(std::string(4000, c));
  for (size_t at = 0; at < bytes.size(); at += 999) {
    reader.Add(std::string_view(bytes).substr(at, 999));
    reader.Keep();
  }
  EXPECT_EQ(reader.kept_bytes(), bytes.size());

  for (const char c : {'a', 'b', 'c', 'd'}) {
    std::string_view message;
    ASSERT_EQ(reader.Next(message), Result::kMessage);
    EXPECT_EQ(reader.Own().view(), "short");
    ASSERT_EQ(reader.Next(message), Result::kMessage);
    const SharedBytes owned = reader.Own();
    EXPECT_EQ(owned.view().data(), message.data());
    EXPECT_EQ(owned.view(), std::string(4000, c));
  }
  EXPECT_EQ(reader.kept_bytes(), 0u);
}

TEST(MessageReaderTest, TheRestOfAMessageCanBePutIntoItsRoom) {
  MessageReader reader(5000);
  const std::string bytes = Framed("short") + Framed(std::string(4000, 'x'));
  reader.Add(std::string_view(bytes).substr(0, 12));
  reader.Keep();
  EXPECT_EQ(reader.RoomForRest().size, 0u);
  reader.Add(std::string_view(bytes).substr(12, 1003));

  const Room room = reader.RoomForRest();
  ASSERT_EQ(room.size, 3000u);
  reader.Add({room.memory.get(), bytes.copy(room.memory.get(), room.size, 1015)});

  EXPECT_EQ(reader.RoomForRest().size, 0u);
  EXPECT_THAT(TakeAll(reader), ElementsAre("short", std::string(4000, 'x')));
}

TEST(MessageReaderTest, OnlyAfterAFirstMessageIsRoomMadeForAWholeEntry) {
  const std::string announced = {0, 0, 0x40, 0, 0}, after_one = Framed("one") + announced;  // 4 MiB
  MessageReader fresh(8 << 20), used(8 << 20);

  fresh.Add(announced);
  fresh.Keep();
  used.Add(after_one);
  EXPECT_THAT(TakeAll(used), ElementsAre("one"));
  used.Keep();

  EXPECT_LT(fresh.kept_bytes(), 2u << 20);
  EXPECT_GT(used.kept_bytes(), 4u << 20);
}

TEST(MessageReaderTest, TooLargeAndCompressedMessagesAreToldBeforeTheyHaveCome) {
  std::string_view message;
  MessageReader large(100), compressed(100);

  const std::string too_large = {0, 0, 0, 0, 101}, squeezed = {1, 0, 0, 0, 5};
  large.Add(too_large);
  compressed.Add(squeezed);

  EXPECT_EQ(large.Next(message), Result::kTooLarge);
  EXPECT_EQ(compressed.Next(message), Result::kCompressed);
}

}  // namespace
}  // namespace fulmar::common
