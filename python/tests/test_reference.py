import runpy
from pathlib import Path


def test_the_reference_has_the_current_docstrings():
    script = runpy.run_path(str(Path(__file__).parents[2] / "scripts/python_reference.py"))
    assert script["PAGE"].read_text() == script["page"](), "Run: python scripts/python_reference.py"
