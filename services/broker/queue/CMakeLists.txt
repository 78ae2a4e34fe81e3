# Pure state machines: one group in one queue.
fulmar_library(fulmar_broker_queue HOT
  SRCS broadcast_instances.cc changing_order.cc channel_members.cc channel_queue.cc fair_queue.cc fair_queue_keeping.cc group_queue.cc group_queue_checks.cc group_queue_counts.cc key_turns.cc
       ordered_queue.cc queue_cursor.cc reopening.cc restoring.cc saving.cc
  DEPS fulmar_broker_state)
