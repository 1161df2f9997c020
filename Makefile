# Binaries that run from here use the release profile; tests and lints use dev, which builds much faster, and the clusters that tests start
# run the release binary. Both use the whole workspace's features, so dependencies are built once per profile. Packages and images are
# different: they contain dnc-cli built alone with the dist profile, without test-only features. CARGO_TARGET_DIR can be anywhere.

# Python writes no files beside its sources.
export PYTHONDONTWRITEBYTECODE = 1
export CARGO_TARGET_DIR ?= $(CURDIR)/target
# Cargo links the library that tools/rocksdb.sh builds, where there is one for this machine.
ROCKSDB := $(shell CARGO_TARGET_DIR='$(CARGO_TARGET_DIR)' tools/rocksdb.sh --where)
ifneq ($(ROCKSDB),)
export ROCKSDB_LIB_DIR = $(ROCKSDB)
export ROCKSDB_STATIC = 1
endif
DNC = $(CARGO_TARGET_DIR)/release/dnc
CHAOS = $(CARGO_TARGET_DIR)/release/dnc-chaos
SIM = $(CARGO_TARGET_DIR)/release/dnc-sim
BENCH = $(CARGO_TARGET_DIR)/release/dnc-bench
# The binary for packages and images, and the target that builds it. DNC=PATH on the command line replaces both.
ifeq ($(origin DNC),command line)
SHIPPED = $(DNC)
else
SHIPPED = $(CARGO_TARGET_DIR)/dist/dnc
BUILD_SHIPPED = dist
endif
SEED ?= 1
MINUTES ?= 1
SEEDS ?= 3

.PHONY: help setup areas build dist tools pgo demo test test-upgrade test-upgrade-offline api-test client-test test-console test-helm test-dashboards test-chart deb test-deb test-deb-image image compose-up test-image test-kubernetes lint deny bench bench-compare flame bench-growth bench-opt-outs bench-exemptions bench-audit bench-events bench-scaling bench-national instructions sim chaos chaos-smoke chaos-mutants fuzz nightly ci

help:        ## say what there is
	@grep -E '^[a-z-]+: .*##' $(MAKEFILE_LIST) | sed -E 's/:.*## +/\t/' | expand -t 22

setup:       ## install what a build needs and this machine lacks: clang, libclang; build RocksDB
	@tools/setup.sh
	@tools/rocksdb.sh

build: setup ## build the binary
	cargo build --release --workspace --bin dnc

dist: setup  ## build the binary for packages and images: dnc-cli alone, with link-time optimization
	cargo build --profile dist --package dnc-cli --bin dnc --locked

tools: setup ## build the binary and what measures and tries it: dnc-bench, dnc-chaos, dnc-sim
	cargo build --release --workspace --bins

pgo: tools   ## build a faster binary, guided by a profile of the bench's load; other targets take it as DNC=PATH
	tools/pgo.sh

demo: build  ## run a cluster, load the sample lists, check some numbers; stays up until Ctrl-C
	DNC=$(DNC) tools/demo.sh

# $(call run_tests,NEXTEST ARGUMENTS,CARGO TEST ARGUMENTS)
run_tests = if cargo nextest --version >/dev/null 2>&1; then set -x; cargo nextest run --workspace $(1); else set -x; cargo test --workspace $(2); fi
# $(call last_release,true|false): the latest release that does, or does not, allow a rolling upgrade.
last_release = $(shell awk -F'"' '/^commit/ { commit = $$2 } /^rolling = $(1)/ { last = commit } END { print last }' tests/released/releases.toml)

test test-upgrade test-upgrade-offline: export DNC_TESTS_BINARY = $(abspath $(DNC))
test: build  ## run the tests. ALL=1 adds the slow ones, except the upgrade tests
	@tools/setup.sh --tests
	@$(call run_tests,--no-fail-fast $(if $(ALL),--run-ignored all -E 'not test(write_this_release_down) and not test(/^upgrade::/)'),--no-fail-fast $(if $(ALL),-- --include-ignored --skip write_this_release_down --skip upgrade::rolling --skip upgrade::offline))

test-upgrade: build ## upgrade a cluster under load from the last release, process by process. Builds that release once
	tools/released-binary.sh $(call last_release,true)
	@$(call run_tests,--test all --run-ignored only upgrade::rolling,--test all -- --ignored upgrade::rolling)

test-upgrade-offline: build ## upgrade a stopped cluster from the last release without rolling upgrades. Builds that release once
	tools/released-binary.sh $(call last_release,false)
	@$(call run_tests,--test all --run-ignored only upgrade::offline,--test all -- --ignored upgrade::offline)

api-test: build ## hold a running router against its OpenAPI document: some minutes. EXAMPLES=50 to choose
	DNC=$(DNC) tools/schemathesis.sh

client-test: build ## gRPC's own client by docs/grpc-service-config.json, against a router that is busy
	DNC=$(DNC) "$$(tools/python.sh tools/grpc-client.txt)" tools/grpc_client.py

test-console: build ## the console's types and lints, and its pages in Chromium; needs Node.js 20
	@tools/setup.sh --console
	tests/console/run.sh lint
	DNC=$(DNC) tests/console/run.sh test

test-helm:   ## the chart by Helm's own engine, against Kubernetes' schemas; rules, alerts and runbooks
	@tools/setup.sh --rules
	cd helm/tests && "$$(../../tools/python.sh helm/tests/requirements.txt)" -m pytest -q -p no:cacheprovider --ignore=live --ignore=containers --ignore=kubernetes

test-dashboards: build ## every expression of every dashboard, against a Prometheus that scrapes a cluster
	@tools/setup.sh --rules
	cd helm/tests && DNC=$(abspath $(DNC)) "$$(../../tools/python.sh helm/tests/requirements.txt)" -m pytest -q -p no:cacheprovider --confcutdir=live live

test-chart: $(BUILD_SHIPPED) ## the chart's pods as containers: replaced, grown, shrunk and started again under load; needs root
	DNC=$(SHIPPED) helm/tests/containers.sh

deb: $(BUILD_SHIPPED) ## the Debian package, from the binary of `make dist`. FAST=1 for a larger one in seconds
	DNC=$(SHIPPED) deploy/debian/build.sh

test-deb: $(BUILD_SHIPPED) ## the package on a clean Debian with systemd: install, use, upgrade, remove, purge; needs root
	DNC=$(SHIPPED) tools/debian/test.sh

test-deb-image: $(BUILD_SHIPPED) ## the image from the package alone; needs root
	DNC=$(SHIPPED) tools/image/test-package.sh

image: $(BUILD_SHIPPED) ## the image, from the binary of `make dist`
	DNC=$(SHIPPED) deploy/image/build.sh

compose-up: image ## a secured cluster of ten containers with Prometheus, on loopback; `docker compose -f deploy/compose.yml down -v` ends it
	DNC=$(SHIPPED) deploy/image/secrets.sh
	docker compose --file deploy/compose.yml up --detach --wait

test-image: $(BUILD_SHIPPED) ## the image and the Compose file, while containers are killed and cut off; needs root
	DNC=$(SHIPPED) tools/image/test.sh

test-kubernetes: $(BUILD_SHIPPED) ## the chart on a real Kubernetes on this machine, changed under load; needs root. Builds Kubernetes once
	DNC=$(SHIPPED) tools/kubernetes/test.sh

lint: setup  ## wording, formatting, clippy, and for new Python files ruff and mypy; warnings denied
	tools/words.sh
	cargo fmt --all --check
	cargo clippy --workspace --all-targets -- -D warnings
	"$$(tools/python.sh tools/lint.txt)" -m ruff check --no-cache
	"$$(tools/python.sh tools/lint.txt)" -m mypy --cache-dir=/dev/null

deny:        ## hold licences and sources of all dependencies against deny.toml
	"$$(dirname "$$(tools/python.sh tools/cargo-deny.txt)")/cargo-deny" check bans licenses sources

areas:       ## hold the table of area codes against its source. ARGS=--write to make it anew
	"$$(tools/python.sh tools/areas.txt)" tools/areas.py core/src/place/areas.txt $(ARGS)

bench: build ## measure the parts, then a cluster in one process under load
	cargo bench --workspace
	DNC=$(DNC) tools/bench.sh

bench-compare: tools ## compare a cluster with Redis, Valkey, PostgreSQL and nginx, into docs/performance.md. ARGS="--rounds 5 --only rest_check" goes to dnc-bench
	@tools/setup.sh --bench
	DNC=$(DNC) tools/bench-compare.sh $(ARGS)

flame: WORKS = packed_bulk stream unary
flame: tools ## flame graphs of a cluster under load, into docs/; needs root. WORKS=stream to choose
	@tools/setup.sh --flame
	DNC=$(DNC) tools/flame.sh $(WORKS)

bench-growth: tools ## what a check, a number and an import cost with ever more numbers and nodes, into docs/capacity.md. Quarter of an hour
	DNC_TESTS_BINARY=$(DNC) $(BENCH) growth --json docs/growth.json --markdown docs/capacity.md

bench-opt-outs: tools ## what opt-outs cost with ever more of them, into docs/capacity.md. Quarter of an hour; SIZES=100000,1000000 to choose
	DNC_TESTS_BINARY=$(DNC) $(BENCH) opt-outs $(if $(SIZES),--sizes $(SIZES)) --svg docs/opt-outs.svg --markdown docs/capacity.md

bench-exemptions: tools ## the same for exemptions
	DNC_TESTS_BINARY=$(DNC) $(BENCH) opt-outs --kind exemptions $(if $(SIZES),--sizes $(SIZES)) --markdown docs/capacity.md

bench-audit: tools ## what the audit log costs, by turns; then ten minutes of recorded checks, a router killed, the archive verified
	DNC_TESTS_BINARY=$(DNC) $(BENCH) --alone --audited --numbers 2000000 --rounds 9 --seconds 2
	DNC=$(DNC) MINUTES=10 tools/bench-audit.sh

bench-events: tools ## 5,000 subscribers: their cost, how soon they hear, and that none misses an event when its router is killed
	ulimit -n "$$(ulimit -Hn)"; DNC_TESTS_BINARY=$(DNC) $(BENCH) events

bench-scaling: tools ## what a second core, node and router bring, into docs/capacity.md; needs root
	@tools/setup.sh --chaos
	DNC_TESTS_BINARY=$(DNC) $(BENCH) scaling --markdown docs/capacity.md

bench-national: tools ## the whole national registry on three replicas, into docs/performance.md. Takes 20 GB of disk for some minutes
	DNC_TESTS_BINARY=$(DNC) $(BENCH) national --markdown docs/performance.md

instructions: setup ## count the instructions of the inner loops against docs/instructions.json. ARGS=--write to write them down
	@tools/setup.sh --count
	cargo build --release --workspace --examples
	@tools/instructions.py $(CARGO_TARGET_DIR)/release/examples/inner_loops docs/instructions.json $(ARGS)

sim: SEEDS = 50
sim: setup   ## a whole cluster in one thread and in simulated time, a seed decides all of it. SEEDS=1000 to choose
	cargo build --release --workspace --bin dnc-sim
	$(SIM) run --seeds $(SEEDS) --from $(SEED)

chaos: tools ## every fault against a real cluster, each on its own; needs root. SEED=7 MINUTES=2 to choose
	@tools/setup.sh --chaos
	DNC_TESTS_BINARY=$(DNC) $(CHAOS) run --scenario all --seed $(SEED) --minutes $(MINUTES)

chaos-smoke: MINUTES = 0.5
chaos-smoke: build ## a few of them, in less than five minutes; needs root. MINUTES=0 for one round of each
	@tools/setup.sh --chaos
	cargo build --release --workspace --bin dnc-chaos
	DNC_TESTS_BINARY=$(DNC) $(CHAOS) run --scenario smoke --seed $(SEED) --minutes $(MINUTES)

# The binary with the bugs is built first and put aside: what is called dnc in the end has none.
chaos-mutants: override DNC = $(CARGO_TARGET_DIR)/release/dnc
chaos-mutants: setup ## bugs planted on purpose, and which scenario finds each of them; needs root. SEEDS=3 to choose
	@tools/setup.sh --chaos
	cargo build --release --workspace --bin dnc --features dnc-cli/planted-bugs
	cp $(DNC) $(DNC)-planted
	cargo build --release --workspace --bins
	DNC_TESTS_BINARY=$(DNC)-planted $(CHAOS) mutants --seeds $(SEEDS)

fuzz: setup  ## run each fuzz target. FUZZ_SECONDS=600 to choose how long
	tools/fuzz.sh $(FUZZ_SECONDS)

nightly:     ## the checks that are too slow for CI: slow tests, upgrades, simulation, API, console, packages, chaos; hours, needs root
	$(MAKE) test ALL=1
	$(MAKE) test-upgrade test-upgrade-offline
	$(MAKE) sim SEEDS=500
	$(MAKE) api-test EXAMPLES=50 SECONDS_MAX=3600
	$(MAKE) client-test instructions test-console test-dashboards test-chart test-image test-deb test-deb-image
	$(MAKE) fuzz
	$(MAKE) chaos MINUTES=2

ci:          ## what the continuous integration runs
	.ci/run
