"""The parts of tools/bench/features. They use the servers and clients of the tests."""

import sys

from turns.processes import ROOT

sys.path += [str(ROOT / "tests" / folder) for folder in ("integration", "", "interop/harness")]
