"""The promises to every kind of consumer, as tests and as docs/promises.md. See README.md."""

import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "integration"))
