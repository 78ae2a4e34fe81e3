# Pure state machines: one group in one queue.
fulmar_library(fulmar_broker_queue HOT
  SRCS broadcast_instances.cc channel_members.cc channel_queue.cc group_queue.cc group_queue_checks.cc group_queue_counts.cc ordered_queue.cc queue_cursor.cc reopening.cc restoring.cc saving.cc
  DEPS fulmar_broker_state)
