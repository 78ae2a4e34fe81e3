# Figures, their history, and the causes of lag.
fulmar_library(fulmar_insight COLD
  SRCS client_list.cc course.cc course_watch.cc front_watch.cc history.cc insight_handler.cc lag_causes.cc local_reports.cc message_problems.cc meters.cc pace_limits.cc ranking.cc remote_reports.cc reports.cc
       snapshot.cc stuck_causes.cc summary.cc transaction_watch.cc
  DEPS fulmar_admin_edge fulmar_findings)

# The order and the form of findings; fulmarctl links it, too.
fulmar_library(fulmar_findings COLD SRCS findings.cc DEPS fulmar_problems)

fulmar_test(insight_test SRCS course_test.cc front_watch_test.cc history_test.cc lag_causes_test.cc message_problems_test.cc meters_test.cc pace_limits_test.cc DEPS fulmar_insight)
