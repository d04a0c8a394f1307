import ast
import graphlib
import pathlib
import unittest

PACKAGE = pathlib.Path(__file__).resolve().parent.parent / "tiercel"


class Imports(unittest.TestCase):
    def test_there_is_no_cycle_even_in_functions_or_for_type_checking(self) -> None:
        graph = {
            file.stem: {
                node.module or name.name
                for node in ast.walk(ast.parse(file.read_text(encoding="utf-8")))
                if isinstance(node, ast.ImportFrom) and node.level
                for name in node.names
            }
            for file in PACKAGE.glob("*.py")
        }
        self.assertIn("writer", graph["client"])
        graphlib.TopologicalSorter(graph).prepare()  # raises CycleError


if __name__ == "__main__":
    unittest.main()
