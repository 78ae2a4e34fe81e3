#include <fulmar/client.h>

#include <iostream>

int main(int argc, char** argv) {
  using namespace fulmar::client;
  const ConnectionOptions server{.endpoints = {argc > 1 ? argv[1] : "127.0.0.1:8081"}};

  auto producer = Producer::Create(server).value();
  std::cout << "sent " << producer.Send({.topic = "quickstart", .body = "hello from C++"}).value().message_id << "\n";

  auto consumer = SimpleConsumer::Create(server, {.group = "hello-cpp", .subscriptions = {{"quickstart"}}}).value();
  for (const ReceivedMessage& message : consumer.Receive().value()) {
    std::cout << "received " << message.body << "\n";
    consumer.Ack(message).ThrowIfError();
  }
}
