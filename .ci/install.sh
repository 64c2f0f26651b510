# Installs the programs that the checks need, into `$temp` unless they come from Debian.

# A new version of another project must not fail a change, so pip and npm install only versions that have passed.
# Debian's packages get only fixes. MAINTAINING.md says how to move these pins.
cp .ci/python-versions.txt "$temp/"
export PIP_CONSTRAINT=$temp/python-versions.txt
export npm_config_before=2027-01-09

# A step cannot change the variables of later ones, so the PATH has the folders of installed programs from the start.
PATH=$temp/current-python/bin:$temp/tools:$PATH:$temp/llama/bin:$temp/nginx/usr/sbin:$temp/minio/bin
export PIP_BREAK_SYSTEM_PACKAGES=1

fetch_history() {
  if [ "$(git rev-parse --is-shallow-repository)" = true ]; then git fetch --quiet --unshallow; fi
}

# The pins are for this version. Debian's own Python is older.
install_current_python() {
  if python3 -c 'import sys; sys.exit(sys.version_info[:2] != (3, 15))'; then return; fi
  micromamba create --yes --prefix "$temp/current-python" --channel conda-forge python=3.15 pip
}

# The oldest version that python/pyproject.toml allows, with the last NumPy for it.
install_oldest_python() {
  micromamba create --yes --prefix "$temp/oldest-python" --channel conda-forge python=3.10 pip
  PIP_CONSTRAINT='' "$temp/oldest-python/bin/pip" install --quiet --no-compile \
    cloudpickle==3.1.2 joblib==1.6.0 numpy==2.2.6 pytest==9.2.0 tqdm==4.70.2
}

install_debian_packages() {
  local programs=(chromium aws dockerd iptables busybox python3 pip dumb-init mkfs.xfs xz ip)
  if [ "$(command -v "${programs[@]}" | wc -l)" -lt "${#programs[@]}" ]; then
    apt-get update -q
    DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends \
      chromium awscli docker.io iptables busybox-static python3-pip python3-venv dumb-init xfsprogs xz-utils iproute2
  fi
  for program in "${programs[@]}"; do command -v "$program"; done
}

# Installs the pinned version of a program from PyPI. It gets an environment of its own, because the tools and the AWS CLI
# need different versions of botocore.
install_python_tool() {
  local program=$1 package=$2
  python3 -m venv "$temp/$program"
  "$temp/$program/bin/pip" install --quiet --no-compile "$package"
  mkdir -p "$temp/tools"
  ln -s "$temp/$program/bin/$program" "$temp/tools/"
  command -v "$program"
}

# Independent witnesses: a linter for templates, an AWS emulator, and the SDK for Python.
install_python_packages() {
  install_python_tool cfn-lint cfn-lint
  command -v moto_server || install_python_tool moto_server 'moto[server]'
  python3 -c 'import boto3, cloudpickle' 2> /dev/null || python3 -m pip install --quiet boto3 cloudpickle
}

# A second AWS emulator by other authors.
install_ministack() {
  # MiniStack 1.6.4 never completes the stack of our test. This release requires its own version of botocore.
  grep -v '^botocore=' "$PIP_CONSTRAINT" > "$temp/ministack-versions.txt"
  PIP_CONSTRAINT=$temp/ministack-versions.txt install_python_tool ministack ministack==1.5.33
}

# An S3 server by other authors.
install_minio() { micromamba create --yes --prefix "$temp/minio" --channel conda-forge minio-server=2025.01.20.14.49.07; }

# The server of llama.cpp, and a small model from Hugging Face. Without the model, their tests would be skipped.
install_llama() {
  micromamba create --yes --prefix "$temp/llama" --channel conda-forge llama.cpp=9222
  python3 -m pip install --quiet gguf huggingface_hub
  # The environment may set a huge timeout, which overflows in the library's HTTP client.
  HF_HUB_ETAG_TIMEOUT=600 timeout 600 python3 agent/test/relay/model.py
}

# PyTorch for the CPU. The one on PyPI brings gigabytes of GPU libraries.
install_pytorch() {
  micromamba create --yes --prefix "$temp/torch" --channel conda-forge python=3.13 pytorch-cpu=2.14.1 pip
  # The common pins are for another Python, and would replace libraries of conda-forge.
  PIP_CONSTRAINT='' "$temp/torch/bin/pip" install --quiet transformers==5.27.1 accelerate==1.16.0 lightning==2.6.6 \
    cloudpickle==3.1.3 pytest==9.2.0
}

# The makers' package of vLLM. The tests replace its engine core with a script, and download only a tokenizer.
install_vllm() {
  "$temp/torch/bin/python" -m venv --system-site-packages "$temp/vllm"
  PIP_CONSTRAINT='' "$temp/vllm/bin/pip" install --quiet --no-deps --no-compile --requirement .ci/vllm-versions.txt
}

install_onlookers() {
  python3 -m venv "$temp/onlookers"
  "$temp/onlookers/bin/pip" install --quiet --no-compile tensorboard py-spy
}

install_dask() {
  python3 -m venv "$temp/dask"
  "$temp/dask/bin/pip" install --quiet dask distributed
}

# The tools whose commands `run` suggests, and those that the plain runs of test/advice need.
install_package_managers() {
  micromamba create --yes --prefix "$temp/managers" --channel conda-forge uv=0.12.21 pixi=0.69.0 git-lfs=3.7.1 rust=1.96.0
  local -x UV_TOOL_DIR=$temp/managers/tools UV_TOOL_BIN_DIR=$temp/managers/bin PATH=$temp/managers/bin:$PATH
  uv tool install --quiet --exclude-newer "$npm_config_before" poetry
  uv tool install --quiet --exclude-newer "$npm_config_before" pipenv
  # Later releases of PDM break with later versions of their own dependencies.
  uv tool install --quiet --exclude-newer 2025-09-01 pdm
}

# The tests of `suspend` use the bundle that users make. It cannot be pinned, because Debian removes old versions.
# On a busy machine, a mirror can close a connection before the command uses it again, so the download gets a second try.
install_criu() {
  node dist/synkti.mjs bundle-criu "$temp/criu" || node dist/synkti.mjs bundle-criu "$temp/criu"
}

# CPython's own tests, for Debian's Python.
install_python_tests() {
  apt-get update -q
  DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends "libpython$(py3versions -dv)-testsuite"
}

# The programs of agent/test/tasks/same-result, and those that the journey of `suspend` moves. The tests start their own
# databases, and do not use the servers that Debian starts outside a container.
install_compared_programs() {
  install_python_tests
  DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends \
    bcftools bedtools bwa hmmer mafft minimap2 ncbi-blast+ samtools seqtk \
    default-jdk-headless gcc golang-go libc6-dev make perl r-base-core \
    ffmpeg openmpi-bin parallel pigz postgresql redis-server zstd
  # The tasks run as other users, with Debian's Python. The common pins are for a later one.
  PIP_CONSTRAINT='' /usr/bin/python3 -m pip install --quiet --target "$temp/programs/python" \
    duckdb==2.0.1 h5py==3.16.0 ipykernel==7.4.0 joblib==1.6.0 numpy==2.4.6 papermill==2.7.0 polars==2.2.0 psutil==7.2.2 zarr==3.1.6
  local version
  for version in 20 24; do npm install --silent --no-save --prefix "$temp/programs/node$version" "node@$version"; done
}

# A virtual machine with Debian's kernel.
install_machine_image() {
  apt-get update -q
  DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends e2fsprogs iproute2 mmdebstrap qemu-system-x86
  bash test/integ/kernel/image.sh "$temp/machine"
}

# The sidecar of an example. The package is only unpacked, because its installation would start a server.
install_nginx() {
  cd "$temp"
  apt-get download nginx || { apt-get update -q && apt-get download nginx; }
  dpkg -x nginx_*.deb nginx
}

# Uses the engine of this machine, or starts one.
start_docker() {
  if docker info > /dev/null 2>&1; then return; fi
  mkdir "$temp/docker"
  setsid dockerd --data-root "$temp/docker/data" --exec-root "$temp/docker/exec" --pidfile "$temp/docker/pid" \
    > "$temp/docker/log" 2>&1 &
  timeout 60 sh -c 'until docker info > /dev/null 2>&1; do sleep 0.5; done' || { cat "$temp/docker/log"; return 1; }
}

stop_docker() {
  if [ ! -e "$temp/docker/pid" ]; then return; fi
  local pid
  pid=$(cat "$temp/docker/pid")
  kill "$pid" || return 0
  while kill -0 "$pid" 2> /dev/null; do sleep 0.5; done
}
