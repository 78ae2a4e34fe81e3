# Figures, their history, and the causes of lag.
fulmar_library(fulmar_insight
  SRCS history.cc insight_handler.cc lag_causes.cc local_reports.cc meters.cc ranking.cc remote_reports.cc reports.cc snapshot.cc summary.cc
  DEPS fulmar_admin_edge fulmar_problems)

fulmar_test(insight_test SRCS history_test.cc lag_causes_test.cc DEPS fulmar_insight)
