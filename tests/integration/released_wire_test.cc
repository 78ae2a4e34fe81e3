// During an upgrade, old and new processes work together. So whatever the last release says to the other processes of
// its cluster is understood today, and the other way round.
#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/util/message_differencer.h>
#include <gtest/gtest.h>

#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "fulmar/admin/v1/insight.pb.h"
#include "fulmar/classic/v1/classic.pb.h"
#include "fulmar/members/v1/members.pb.h"
#include "fulmar/offset/v1/offset.pb.h"
#include "fulmar/registry/v1/registry.pb.h"
#include "fulmar/replication/v1/replication.pb.h"
#include "services/common/sim/seeded_random.h"
#include "services/common/sim/test_seed.h"

namespace fulmar {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::DescriptorPool;
using google::protobuf::FieldDescriptor;
using google::protobuf::FileDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;
using google::protobuf::util::MessageDifferencer;

class ReleasedWireTest : public ::testing::Test {
 protected:
  ReleasedWireTest() {
    // Names them, so that they are linked.
    for (const Descriptor* message :
         {admin::v1::MissingShard::descriptor(), classic::v1::Passed::descriptor(), members::v1::Card::descriptor(),
          offset::v1::ClaimRequest::descriptor(), registry::v1::Announcement::descriptor(),
          replication::v1::ReplicaMessage::descriptor()})
      EXPECT_NE(message, nullptr);
    google::protobuf::FileDescriptorSet files;
    std::ifstream in(RELEASED_DESCRIPTORS, std::ios::binary);
    EXPECT_TRUE(files.ParseFromIstream(&in)) << RELEASED_DESCRIPTORS;
    for (const auto& file : files.file()) {
      const FileDescriptor* const built = released_.BuildFile(file);
      if (built->package().starts_with("fulmar")) files_.push_back(built);
    }
  }

  uint64_t Below(uint64_t bound) { return random_.Next() % bound; }
  std::string AnyText() { return std::string(Below(20), static_cast<char>('a' + Below(26))); }

  // Adds a value to a repeated field, or sets another one.
  void SetAny(Message& message, const FieldDescriptor& field, int depth) {
    const Reflection& reflection = *message.GetReflection();
    const auto put = [&](auto add, auto set, auto value) {
      if (field.is_repeated())
        (reflection.*add)(&message, &field, value);
      else
        (reflection.*set)(&message, &field, value);
    };
    switch (field.cpp_type()) {
      case FieldDescriptor::CPPTYPE_INT32:
        return put(&Reflection::AddInt32, &Reflection::SetInt32, static_cast<int32_t>(random_.Next()));
      case FieldDescriptor::CPPTYPE_INT64:
        return put(&Reflection::AddInt64, &Reflection::SetInt64, static_cast<int64_t>(random_.Next()));
      case FieldDescriptor::CPPTYPE_UINT32:
        return put(&Reflection::AddUInt32, &Reflection::SetUInt32, static_cast<uint32_t>(random_.Next()));
      case FieldDescriptor::CPPTYPE_UINT64:
        return put(&Reflection::AddUInt64, &Reflection::SetUInt64, random_.Next());
      case FieldDescriptor::CPPTYPE_DOUBLE:
        return put(&Reflection::AddDouble, &Reflection::SetDouble, static_cast<double>(Below(1000)));
      case FieldDescriptor::CPPTYPE_FLOAT:
        return put(&Reflection::AddFloat, &Reflection::SetFloat, static_cast<float>(Below(1000)));
      case FieldDescriptor::CPPTYPE_BOOL:
        return put(&Reflection::AddBool, &Reflection::SetBool, Below(2) == 0);
      case FieldDescriptor::CPPTYPE_ENUM:
        return put(&Reflection::AddEnumValue, &Reflection::SetEnumValue,
                   field.enum_type()
                       ->value(static_cast<int>(Below(static_cast<uint64_t>(field.enum_type()->value_count()))))
                       ->number());
      case FieldDescriptor::CPPTYPE_STRING:
        return field.is_repeated() ? reflection.AddString(&message, &field, AnyText())
                                   : reflection.SetString(&message, &field, AnyText());
      case FieldDescriptor::CPPTYPE_MESSAGE:
        return Fill(field.is_repeated() ? *reflection.AddMessage(&message, &field)
                                        : *reflection.MutableMessage(&message, &field),
                    depth + 1);
    }
  }
  void Fill(Message& message, int depth = 0) {
    const Descriptor& type = *message.GetDescriptor();
    for (int i = 0; i < type.field_count() && depth < 4; ++i) {
      const FieldDescriptor& field = *type.field(i);
      if (field.is_map()) continue;
      for (uint64_t count = field.is_repeated() ? Below(3) : Below(4) == 0 ? 0 : 1; count > 0; --count)
        SetAny(message, field, depth);
    }
  }

  // Clears the fields that the other version does not know. Today's version must reserve those that it has dropped.
  static void Strip(Message& message, const Descriptor& other) {
    const Reflection& reflection = *message.GetReflection();
    std::vector<const FieldDescriptor*> fields;
    reflection.ListFields(message, &fields);
    for (const FieldDescriptor* const field : fields) {
      const FieldDescriptor* const known = other.FindFieldByNumber(field->number());
      if (known == nullptr) {
        if (other.file()->pool() == DescriptorPool::generated_pool()) {
          EXPECT_TRUE(other.IsReservedNumber(field->number())) << field->full_name();
        }
        reflection.ClearField(&message, field);
      } else if (field->cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE) {
        continue;
      } else if (!field->is_repeated()) {
        Strip(*reflection.MutableMessage(&message, field), *known->message_type());
      } else {
        for (int i = 0; i < reflection.FieldSize(message, field); ++i)
          Strip(*reflection.MutableRepeatedMessage(&message, field, i), *known->message_type());
      }
    }
  }

  const uint64_t seed_ = sim::TestSeed();
  sim::SeededRandom random_{seed_};
  DescriptorPool released_;
  google::protobuf::DynamicMessageFactory factory_{&released_};
  std::vector<const FileDescriptor*> files_;
};

TEST_F(ReleasedWireTest, EveryCallIsStillThere) {
  ASSERT_EQ(files_.size(), 7u);
  for (const FileDescriptor* const file : files_) {
    for (int i = 0; i < file->service_count(); ++i) {
      const auto& service = *file->service(i);
      const auto* const now = DescriptorPool::generated_pool()->FindServiceByName(service.full_name());
      ASSERT_NE(now, nullptr) << service.full_name();
      for (int j = 0; j < service.method_count(); ++j) {
        const auto& method = *service.method(j);
        if (method.name() == "ExchangeDrains") continue;  // The last release calls it only at still older servers.
        const auto* const same = now->FindMethodByName(method.name());
        ASSERT_NE(same, nullptr) << method.full_name();
        EXPECT_EQ(same->input_type()->full_name(), method.input_type()->full_name());
        EXPECT_EQ(same->output_type()->full_name(), method.output_type()->full_name());
        EXPECT_EQ(same->client_streaming(), method.client_streaming()) << method.full_name();
        EXPECT_EQ(same->server_streaming(), method.server_streaming()) << method.full_name();
      }
    }
  }
}

TEST_F(ReleasedWireTest, EveryMessageMeansTheSameToBoth) {
  SCOPED_TRACE("FULMAR_SEED=" + std::to_string(seed_));
  int messages = 0;
  for (const FileDescriptor* const file : files_) {
    for (int i = 0; i < file->message_type_count(); ++i, ++messages) {
      const Descriptor& type = *file->message_type(i);
      SCOPED_TRACE(type.full_name());
      const Descriptor* const now = DescriptorPool::generated_pool()->FindMessageTypeByName(type.full_name());
      if (now == nullptr) continue;  // The test of the call or field that used this type says whether it may go.
      const auto make = [&](bool old) {
        const Message* const prototype = old ? factory_.GetPrototype(&type)
                                             : google::protobuf::MessageFactory::generated_factory()->GetPrototype(now);
        return std::unique_ptr<Message>(prototype->New());
      };
      for (int round = 0; round < 50; ++round) {
        const auto said = make(true), heard = make(false), back = make(true);
        Fill(*said);
        ASSERT_TRUE(heard->ParseFromString(said->SerializeAsString()));
        heard->DiscardUnknownFields();
        ASSERT_TRUE(back->ParseFromString(heard->SerializeAsString()));
        Strip(*said, *now);
        ASSERT_TRUE(MessageDifferencer::Equals(*said, *back)) << said->ShortDebugString() << "\n"
                                                              << heard->ShortDebugString();

        const auto new_said = make(false), old_heard = make(true), new_back = make(false);
        Fill(*new_said);
        ASSERT_TRUE(old_heard->ParseFromString(new_said->SerializeAsString()));
        old_heard->DiscardUnknownFields();
        ASSERT_TRUE(new_back->ParseFromString(old_heard->SerializeAsString()));
        Strip(*new_said, type);
        ASSERT_TRUE(MessageDifferencer::Equals(*new_said, *new_back)) << new_said->ShortDebugString() << "\n"
                                                                      << new_back->ShortDebugString();
      }
    }
  }
  EXPECT_GT(messages, 30);
}

}  // namespace
}  // namespace fulmar
