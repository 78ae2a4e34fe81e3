"""The parts of tools/bench/features. They use the servers and clients of the integration tests."""

import sys

from turns.processes import ROOT

sys.path.append(str(ROOT / "tests" / "integration"))
