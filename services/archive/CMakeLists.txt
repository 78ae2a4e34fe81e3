# Messages to PostgreSQL, as a program of its own: servers do not load a database's client.
fulmar_library(fulmar_archive COLD EXCEPTIONS
  SRCS archive_calls.cc archive_store.cc archive_status.cc archiver.cc database.cc dead_letter.cc history.cc message_row.cc queue_reader.cc replay.cc row_order.cc tables.cc writer.cc
  DEPS fulmar_client_protocol fulmar_common fulmar_protos fulmar::json fulmar::pq)

fulmar_test(archive_test SRCS message_row_test.cc DEPS fulmar_archive)
