#include <fulmar/client.h>

#include <cstdlib>
#include <iostream>

int main(int argc, char** argv) {
  using namespace fulmar::client;
  const char* key = std::getenv("FULMAR_ACCESS_KEY");
  const char* secret = std::getenv("FULMAR_SECRET");
  const ConnectionOptions server{.endpoints = {argc > 1 ? argv[1] : "localhost:8081"},
                                 .tls = TlsOptions{.ca_file = "ca.crt"},
                                 .credentials = {.access_key = key ? key : "", .secret = secret ? secret : ""}};

  auto producer = Producer::Create(server).value();
  std::cout << "sent " << producer.Send({.topic = "quickstart", .body = "hello from C++"}).value().message_id << "\n";

  auto consumer = SimpleConsumer::Create(server, {.group = "hello-cpp", .subscriptions = {{"quickstart"}}}).value();
  for (const ReceivedMessage& message : consumer.Receive().value()) {
    std::cout << "received " << message.body << "\n";
    consumer.Ack(message).ThrowIfError();
  }
}
