/** Knows which modules come with Python, and which packages have the popular others. */
import { packageName } from './versions.ts';

const words = (text: string): string[] => text.trim().split(/\s+/);

/** The public names in `sys.stdlib_module_names` of Python 3.10 to 3.15. */
const STANDARD_MODULES = new Set(
  words(`
  abc aifc annotationlib antigravity argparse array ast asynchat asyncio asyncore atexit audioop base64 bdb binascii
  binhex bisect builtins bz2 cProfile calendar cgi cgitb chunk cmath cmd code codecs codeop collections colorsys
  compileall compression concurrent configparser contextlib contextvars copy copyreg crypt csv ctypes curses
  dataclasses datetime dbm decimal difflib dis distutils doctest email encodings ensurepip enum errno faulthandler
  fcntl filecmp fileinput fnmatch fractions ftplib functools gc genericpath getopt getpass gettext glob graphlib grp
  gzip hashlib heapq hmac html http idlelib imaplib imghdr imp importlib inspect io ipaddress itertools json keyword
  lib2to3 linecache locale logging lzma mailbox mailcap marshal math mimetypes mmap modulefinder msilib msvcrt
  multiprocessing netrc nis nntplib nt ntpath nturl2path numbers opcode operator optparse os ossaudiodev pathlib pdb
  pickle pickletools pipes pkgutil platform plistlib poplib posix posixpath pprint profile profiling pstats pty pwd py_compile
  pyclbr pydoc pydoc_data pyexpat queue quopri random re readline reprlib resource rlcompleter runpy sched secrets
  select selectors shelve shlex shutil signal site smtpd smtplib sndhdr socket socketserver spwd sqlite3 sre_compile
  sre_constants sre_parse ssl stat statistics string stringprep struct subprocess sunau symtable sys sysconfig syslog
  tabnanny tarfile telnetlib tempfile termios textwrap this threading time timeit tkinter token tokenize tomllib
  trace traceback tracemalloc tty turtle turtledemo types typing unicodedata unittest urllib uu uuid venv warnings
  wave weakref webbrowser winreg winsound wsgiref xdrlib xml xmlrpc zipapp zipfile zipimport zlib zoneinfo
`),
);

/**
 * The packages of popular modules. A guessed name could belong to a stranger, so advice names only these. An entry is
 * `module` or `module:package`.
 */
const PACKAGE_BY_MODULE = new Map(
  words(`
  Bio:biopython Crypto:pycryptodome IPython OpenGL:pyopengl PIL:pillow absl:absl-py attr:attrs bs4:beautifulsoup4
  cv2:opencv-python dateutil:python-dateutil docx:python-docx dotenv:python-dotenv faiss:faiss-cpu fitz:pymupdf
  git:gitpython haiku:dm-haiku hydra:hydra-core imblearn:imbalanced-learn jwt:pyjwt mpl_toolkits:matplotlib
  pkg_resources:setuptools<81 distutils:setuptools psycopg2:psycopg2-binary pylab:matplotlib pyro:pyro-ppl
  pywt:pywavelets ruamel:ruamel.yaml serial:pyserial skimage:scikit-image sklearn:scikit-learn skopt:scikit-optimize
  umap:umap-learn yaml:pyyaml zmq:pyzmq
  Cython accelerate aiohttp albumentations altair anndata arviz astropy attrs autograd bokeh boto3 catboost
  category_encoders click cloudpickle colorama corner cvxpy dask datasets deap diffusers dill docopt duckdb dvc dvclive
  einops emcee equinox evaluate fastai fastapi fire flask flax folium fsspec gensim geopandas graphviz gym gymnasium
  h5py hdbscan httpx huggingface_hub hyperopt imageio ipykernel ipywidgets jax jinja2 joblib keras librosa lifelines
  lightgbm lightning loguru lxml matplotlib mesa mlflow mlxtend mne mpmath nbconvert nbformat netCDF4 networkx nibabel
  nltk numba numexpr numpy numpyro omegaconf onnx onnxruntime openpyxl optax optuna packaging pandas papermill patsy
  peft plotly plotnine polars prophet psutil pulp pyarrow pydantic pydot pygame pymc pyproj pyspark pytest
  pytorch_lightning pytz rasterio ray rdkit regex requests rich s3fs safetensors scanpy scipy seaborn
  sentence_transformers sentencepiece setuptools shap shapely simpy six soundfile spacy sqlalchemy stable_baselines3
  statsmodels sympy tables tabulate tensorboard tensorboardX tensorflow termcolor tiktoken timm tokenizers toml tomli
  torch torch_geometric torchaudio torchmetrics torchvision tqdm transformers typer typing_extensions ultralytics wandb
  wordcloud xarray xgboost xlrd zarr
`).map((entry) => [entry.split(':')[0], entry.split(':')[1] ?? packageName(entry)]),
);

/** True for a top-level module of Python's standard library, and for any name that starts with an underscore. */
export const isStandardModule = (module: string): boolean => module.startsWith('_') || STANDARD_MODULES.has(module);

/** Returns the requirement that gives a top-level module, if that is certain. */
export const requirementFor = (module: string): string | undefined => PACKAGE_BY_MODULE.get(module);

/** Other packages that give the same module, also those of conda. */
const VARIANTS: Readonly<Record<string, string>> = {
  cv2: 'opencv py-opencv opencv-python-headless opencv-contrib-python opencv-contrib-python-headless',
  faiss: 'faiss-gpu',
  matplotlib: 'matplotlib-base',
  onnxruntime: 'onnxruntime-gpu',
  tensorflow: 'tensorflow-cpu tensorflow-gpu',
  torch: 'pytorch pytorch-cpu pytorch-gpu',
  xgboost: 'xgboost-cpu py-xgboost',
};

/** Returns the normalized names of the packages that may provide a module, including the module's own name. */
export const packageNamesFor = (module: string): string[] =>
  [
    module,
    requirementFor(module) ?? module,
    ...(Object.hasOwn(VARIANTS, module) ? words(VARIANTS[module] ?? '') : []),
  ].map(packageName);
