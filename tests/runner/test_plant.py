"""test_plant.py - the planted bugs fit the source, and stay out of it."""
import contextlib
import glob
import os
import re
import tempfile
import unittest

import kinds
import plant


def write(path: str, text: str) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as f:
        f.write(text)


class Bugs(unittest.TestCase):
    def test_every_bug_fits_the_source(self) -> None:
        stale = []
        for bug in plant.names():
            try:
                plant.planted_files(bug)
            except plant.StaleBug as e:
                stale.append(str(e))
        if stale:
            self.fail("see docs/design/testing.md#planted-bugs\n" + "\n".join(stale))

    def test_every_bug_has_a_test_that_looks_for_it(self) -> None:
        mutants = re.findall(r"^\w+", plant.read("tests/sim/mutants.txt"), re.MULTILINE)
        self.assertEqual(set(plant.names()), {*kinds.planted_bugs(), *mutants, "NEXT_VERSION"})

    def test_the_source_has_no_switch_for_a_bug(self) -> None:
        paths = [path for folder in plant.SOURCES for path in glob.glob(folder + "/**/*.[ch]", recursive=True)]
        self.assertIn("cluster/raft/guard.c", paths)
        self.assertEqual([path for path in paths if "PLANT_" in plant.read(path)], [])


class Planting(unittest.TestCase):
    SOURCE = "a();\n\nb();\nif (x) b();\nc();\nc();\nc();\n"

    def setUp(self) -> None:
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        write("cluster/a.c", self.SOURCE)

    def test_only_the_copy_gets_the_bug(self) -> None:
        write("tests/planted/X.bug", "# why\n@ cluster/a.c\n a();\n+d();\n\n@ cluster/a.c\n-b();\n")
        write("build/release/cluster/a.o", "")
        os.utime("build/release/cluster/a.o", (1, 1))
        plant.make_tree("release", "X")
        self.assertEqual(plant.read("build/release-X/cluster/a.c"), "a();\nd();\n\nif (x) b();\nc();\nc();\nc();\n")
        self.assertEqual(os.path.getmtime("build/release-X/build/release/cluster/a.o"), 1)
        self.assertEqual(plant.read("cluster/a.c"), self.SOURCE)

    def test_a_bug_that_does_not_fit_is_refused(self) -> None:
        for text, why in (("@ cluster/a.c\n-d();\n", "no longer has"), ("@ cluster/a.c\n-a()\n", "no longer has"),
                          ("@ cluster/a.c\n c();\n-c();\n", "more than once"), ("@ cluster/a.c\n+d();\n", "more than"),
                          ("@ cluster/b.c\n-a();\n", "there is no"), ("@ cluster/a.c\n a();\n", "changes nothing"),
                          ("", "or none"), ("-a();\n", "X.bug:1"), ("@ cluster/a.c\na();\n", "X.bug:2")):
            write("tests/planted/X.bug", text)
            self.assertRaisesRegex(plant.StaleBug, why, plant.planted_files, "X")
