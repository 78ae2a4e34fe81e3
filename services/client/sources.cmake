# Only the first list includes gRPC and generated code.
set(FULMAR_CLIENT_PROTOCOL
  protocol/control.cc protocol/decoding.cc protocol/dialer.cc protocol/encoding.cc protocol/loop.cc protocol/rpc.cc protocol/streams.cc
  protocol/v2_batches.cc protocol/v2_calls.cc protocol/v2_convert.cc
  base/chance.cc base/results.cc base/workers.cc)
set(FULMAR_CLIENT_RULES
  session/logger.cc session/namesakes.cc session/presence.cc session/routes.cc session/session.cc
  producer/balancers.cc producer/intake.cc producer/lane.cc producer/message_groups.cc producer/open_sends.cc
  producer/outlets.cc producer/packer.cc producer/producer.cc producer/topic_sender.cc
  consumer/call_settler.cc consumer/channels.cc consumer/delivery.cc consumer/expiry.cc consumer/feed.cc consumer/ledger_guard.cc consumer/listening.cc consumer/pull_consumer.cc
  consumer/push_consumer.cc consumer/queue_reader.cc consumer/simple_consumer.cc consumer/slots.cc consumer/tap.cc)
