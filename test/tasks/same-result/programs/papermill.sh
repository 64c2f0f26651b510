# papermill talks to its kernel over TCP. The cell ends directly after a move, before ZeroMQ could connect again.
python3 - <<'END'
import nbformat, papermill

CELL = """import os, time
from midway import is_released
token = os.environ.get("SYNKTI_FENCING_TOKEN_FILE")
while not is_released() and (token is None or int(open(token).read()) == 1):
    time.sleep(0.005)
print(6 * 7)"""
kernel = {"name": "python3", "display_name": "Python", "language": "python"}
nbformat.write(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(CELL)], metadata={"kernelspec": kernel}), "in.ipynb")
notebook = papermill.execute_notebook("in.ipynb", "out.ipynb", progress_bar=False, start_timeout=600)
print(notebook.cells[0].outputs[0].text)
END
