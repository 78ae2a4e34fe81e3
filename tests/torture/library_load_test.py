"""The judge of library_load.py finds each kind of fault."""

import unittest

from library_load import violations

RESULTS = [{"message_id": f"id-{number}"} for number in range(8)]
GOOD = [(f"id-{number}", number) for number in range(8)]


class LibraryJudgeTest(unittest.TestCase):
    def test_the_library_may_repeat_messages(self):
        self.assertEqual(violations(RESULTS, GOOD + GOOD), {})

    def test_each_fault_of_the_library_is_found(self):
        for kind, results, deliveries in (
            ("failed sends", [*RESULTS, {"error": "no"}], GOOD),
            ("lost", RESULTS, GOOD[1:]),
            ("invented", RESULTS, [*GOOD, ("another id", 2)]),
            ("reordered", RESULTS, GOOD[::-1]),
        ):
            self.assertEqual(list(violations(results, deliveries)), [f"library: {kind}"])
