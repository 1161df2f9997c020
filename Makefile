# The demo, the tests and the clusters that they start share the dev profile. `make build`, benchmarks and the chaos suite use release.
# Both use the whole workspace's features, so dependencies are built once per profile. Packages and images contain dnc-cli built alone
# with the dist profile, without test-only features. CARGO_TARGET_DIR can be anywhere.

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
# The binaries for the demo and tests, and for packages and images, with the targets that build them. PROFILE=release tests the
# optimized binary. DNC=PATH on the command line replaces both, and builds neither.
ifeq ($(origin DNC),command line)
TESTED = $(abspath $(DNC))
SHIPPED = $(DNC)
else
TESTED = $(abspath $(CARGO_TARGET_DIR))/$(if $(filter release,$(PROFILE)),release,debug)/dnc
BUILD_TESTED = $(if $(filter release,$(PROFILE)),build,debug)
SHIPPED = $(CARGO_TARGET_DIR)/dist/dnc
BUILD_SHIPPED = dist
endif
# Three slots for each core: see .config/nextest.toml.
export NEXTEST_TEST_THREADS ?= $(shell echo $$((3 * $$(nproc))))
SEED ?= 1
MINUTES ?= 1
SEEDS ?= 3

.PHONY: help setup setup-ci areas debug build-tests build dist release test-release tools pgo demo test check test-cluster test-generated-clients test-client-mocks test-first-run test-manual site test-ftc lint-workflows test-upgrade test-upgrade-offline api-test client-test clients test-clients test-hours test-year test-server test-integrations test-console test-helm test-dashboards test-chart deb test-deb test-deb-image image compose-up test-image test-kubernetes lint reference deny bench bench-compare bench-scrub flame instructions soak sim chaos chaos-smoke chaos-mutants fuzz nightly ci

help:        ## list the targets
	@grep -E '^[a-z-]+: .*##' $(MAKEFILE_LIST) | sed -E 's/:.*## +/\t/' | expand -t 22

setup:       ## install the build dependencies (clang, libclang) and build RocksDB
	@tools/setup.sh
	@tools/rocksdb.sh

setup-ci:    ## install the system packages of all CI steps
	@tools/setup.sh --tests --python --rules --console --server --manual

# Naming a test target turns on the features of dev-dependencies, so that the tests reuse this build.
debug: setup ## build the unoptimized binary, for the demo and the tests
	cargo build --workspace --bin dnc --test cli

build-tests: setup ## build the tests and install what they need, without running them
	@tools/setup.sh --tests
	cargo test --workspace --no-run

build: setup ## build the optimized binary, for production and benchmarks
	cargo build --release --workspace --bin dnc

dist:        ## build the portable binary for archives, packages and images: dnc-cli alone, with link-time optimization
	binary="$$(deploy/release/binary.sh)" && install -D "$$binary" $(CARGO_TARGET_DIR)/dist/dnc

release:     ## build all files of a release, for x86-64 and arm64, into artifacts/ in the target directory; needs Node.js 20
	deploy/release/build.sh

tools: setup ## build dnc and the test tools: dnc-bench, dnc-chaos, dnc-sim
	cargo build --release --workspace --bins

pgo: tools   ## build a faster binary with profile-guided optimization; pass it to other targets as DNC=PATH
	tools/pgo.sh

demo: $(BUILD_TESTED) ## start a cluster, load the sample lists and check some numbers. KEEP=1 keeps it running
	DNC=$(TESTED) tools/demo.sh

# $(call run_tests,NEXTEST ARGUMENTS,CARGO TEST ARGUMENTS)
run_tests = if cargo nextest --version >/dev/null 2>&1; then set -x; cargo nextest run --workspace $(1); else set -x; cargo test --workspace $(2); fi
# $(call last_release,true|false): the latest release that does, or does not, allow a rolling upgrade.
last_release = $(shell awk -F'"' '/^commit/ { commit = $$2 } /^rolling = $(1)/ { last = commit } END { print last }' tests/released/releases.toml)

test check test-cluster test-upgrade test-upgrade-offline: export DNC_TESTS_BINARY = $(TESTED)
ifdef ALL
test: export DNC_TESTS_SIM = $(abspath $(SIM))
test: tools
endif
test: $(BUILD_TESTED) ## run the tests. ALL=1 adds the slow ones, except the upgrade tests
	@tools/setup.sh --tests
	@$(call run_tests,--no-fail-fast $(if $(ALL),--run-ignored all -E 'not test(write_release_fixtures) and not test(/::upgrade::/)'),--no-fail-fast $(if $(ALL),-- --include-ignored --skip write_release_fixtures --skip upgrade::rolling --skip upgrade::offline))

check: $(BUILD_TESTED) ## run the tests of the crates with uncommitted changes; needs nextest. BASE=main adds those changed since then
	@tools/setup.sh --tests
	tools/check.sh $(BASE)

test-cluster: $(BUILD_TESTED) ## run the cluster tests, without building the unit tests. Option: ONLY=PART_OF_A_NAME
	@$(call run_tests,--test all --no-fail-fast -E 'package(dnc-tests)' $(ONLY),--test all $(ONLY))

test-upgrade: $(BUILD_TESTED) ## upgrade a cluster under load from the last release, process by process. Builds that release once
	tools/released-binary.sh $(call last_release,true)
	@$(call run_tests,--test all --run-ignored only upgrade::rolling,--test all -- --ignored upgrade::rolling)

test-upgrade-offline: $(BUILD_TESTED) ## upgrade a stopped cluster from the last release without rolling upgrades. Builds that release once
	tools/released-binary.sh $(call last_release,false)
	@$(call run_tests,--test all --run-ignored only upgrade::offline,--test all -- --ignored upgrade::offline)

api-test: $(BUILD_TESTED) ## test a running router against its OpenAPI document; takes minutes. Option: EXAMPLES=50
	DNC=$(TESTED) tools/schemathesis.sh

client-test: $(BUILD_TESTED) ## test the standard gRPC client with docs/grpc-service-config.json against an overloaded router and a paused one
	DNC=$(TESTED) PYTHONPATH=tests/harness "$$(tools/python.sh tools/grpc-client.txt)" tools/grpc_client.py

clients:     ## lint and build the Python and Node clients, into clients/ in the target directory; needs Node.js 20
	tools/clients.sh

test-clients: $(BUILD_TESTED) clients ## test both clients while routers are killed and paused, also on the oldest and newest Python and Node; needs micromamba
	DNC=$(TESTED) tests/clients/run.sh
	DNC=$(TESTED) tests/clients/versions.sh

test-generated-clients: $(BUILD_TESTED) clients ## test clients from OpenAPI Generator, and the voice agent example, against dnc server
	@tools/setup.sh --java
	DNC=$(TESTED) "$$(tools/python.sh tests/generated/requirements.txt)" -m pytest -q -p no:cacheprovider tests/generated

test-client-mocks: clients ## test both client packages against mock routers, on the installed Python and Node
	tests/clients/run.sh -k test_mock

test-hours: $(BUILD_TESTED) ## compare the calling hours of 100,000 queries with an independent model
	DNC=$(TESTED) "$$(tools/python.sh tests/hours/requirements.txt)" -m pytest -q -p no:cacheprovider tests/hours

test-year: DAYS = 365
test-year: $(BUILD_TESTED) ## run a call center's routine on dnc server for a simulated year, against a model; use PROFILE=release. Option: DAYS=14
	DNC=$(TESTED) DAYS=$(DAYS) "$$(tools/python.sh tests/hours/requirements.txt)" -m pytest -q -s -p no:cacheprovider tests/year

test-server: $(BUILD_TESTED) ## test dnc server with a bucket, Pebble, nginx and Caddy, and its move to a cluster
	@tools/setup.sh --server
	DNC=$(TESTED) "$$(tools/python.sh tests/hours/requirements.txt)" -m pytest -q -p no:cacheprovider tests/server

test-integrations: $(BUILD_TESTED) ## run the configurations of docs/integrations with Asterisk, Kamailio, nginx and Redis clients; needs Node.js 20
	@tools/setup.sh --integrations
	DNC=$(TESTED) tests/integrations/run.sh

test-console: $(BUILD_TESTED) ## lint and type-check the console, and test it in Chromium; needs Node.js 20
	@tools/setup.sh --console
	tests/console/run.sh lint
	DNC=$(TESTED) tests/console/run.sh test

test-first-run: $(BUILD_TESTED) ## the same, with only the tests of the first run and of dnc server
	@tools/setup.sh --console
	tests/console/run.sh lint
	DNC=$(TESTED) tests/console/run.sh test tests/console/first-run.test.js tests/console/server*.test.js

test-manual: $(BUILD_TESTED) ## run the commands of the manual, and compare their output; needs ports 7400 and 7480. Option: PAGES=docs/scrub.md
	@tools/setup.sh --manual
	DNC=$(TESTED) "$$(tools/python.sh tests/hours/requirements.txt)" -m pytest -q -p no:cacheprovider tests/manual

site:        ## build the manual as a site, into site/ in the target directory, and check its links; needs micromamba
	tools/site.sh

test-ftc: $(BUILD_TESTED) ## download a national-size list from the FTC mock in bounded memory; use PROFILE=release
	DNC=$(TESTED) PATIENCE_MS=1800000 tests/console/run.sh test tests/console/ftc-national.js

test-helm:   ## test the Helm chart against the Kubernetes schemas, and the alert rules and runbooks
	@tools/setup.sh --rules
	cd helm/tests && "$$(../../tools/python.sh helm/tests/requirements.txt)" -m pytest -q -p no:cacheprovider --ignore=live --ignore=containers --ignore=kubernetes

test-dashboards: $(BUILD_TESTED) ## run every dashboard query against a Prometheus that scrapes a cluster
	@tools/setup.sh --rules
	cd helm/tests && DNC=$(TESTED) "$$(../../tools/python.sh helm/tests/requirements.txt)" -m pytest -q -p no:cacheprovider --confcutdir=live live

test-chart: $(BUILD_SHIPPED) ## run the chart's pods as containers, and replace, scale and restart them under load; needs root
	DNC=$(SHIPPED) helm/tests/containers.sh

deb: $(BUILD_SHIPPED) ## build the Debian package. FAST=1 builds a larger one in seconds
	DNC=$(SHIPPED) deploy/debian/build.sh

test-deb: $(BUILD_SHIPPED) ## install, use, upgrade, remove and purge the package on a clean Debian with systemd; needs root
	DNC=$(SHIPPED) tools/debian/test.sh

test-deb-image: $(BUILD_SHIPPED) ## build and test the image that is made from the package; needs root
	DNC=$(SHIPPED) tools/image/test-package.sh

# The images get an empty base, so that the test needs no registry. test-deb-image runs one.
test-release: ## build a release and test its files: symbols, install script, the quick start on a clean system, arm64 in QEMU; needs root
	@tools/setup.sh --test-release
	OUT=$(CARGO_TARGET_DIR)/test-release BASE=scratch FAST=1 deploy/release/build.sh
	FILES=$(CARGO_TARGET_DIR)/test-release "$$(tools/python.sh helm/tests/requirements.txt)" -m pytest -q -p no:cacheprovider tests/release

image: $(BUILD_SHIPPED) ## build the container image
	DNC=$(SHIPPED) deploy/image/build.sh

compose-up: image ## start a secured cluster with Prometheus, on loopback; stop it with `docker compose -f deploy/compose.yml down -v`
	DNC=$(SHIPPED) deploy/image/secrets.sh
	docker compose --file deploy/compose.yml up --detach --wait

test-image: $(BUILD_SHIPPED) ## test the image and the Compose file while containers are killed and partitioned; needs root
	DNC=$(SHIPPED) tools/image/test.sh

test-kubernetes: $(BUILD_SHIPPED) ## test the chart under load on a local Kubernetes; needs root and micromamba. Builds the last release once
	DNC=$(SHIPPED) PREVIOUS=$(call last_release,true) tools/kubernetes/test.sh $(ARGS)

# The second clippy run has the features of `make build`, without those that only tests turn on.
lint: setup  ## wording, formatting, clippy, and for new Python files ruff and mypy; warnings denied
	tools/words.sh
	cargo fmt --all --check
	cargo clippy --workspace --all-targets -- -D warnings
	cargo clippy --workspace --bin dnc -- -D warnings
	"$$(tools/python.sh tools/lint.txt)" -m ruff check --no-cache
	"$$(tools/python.sh tools/lint.txt)" -m mypy --cache-dir=/dev/null

lint-workflows: ## lint the GitHub Actions workflows; needs actionlint
	actionlint

reference: setup ## regenerate docs/reference/ from the code; `make test` fails when it is out of date
	UPDATE_EXPECT=1 cargo test --workspace --lib --bins reference_is_current

CARGO_DENY = "$$(dirname "$$(tools/python.sh tools/cargo-deny.txt)")/cargo-deny"
.PHONY: advisories
deny:        ## check the licenses and sources of all dependencies against deny.toml
	$(CARGO_DENY) check bans licenses sources

advisories:  ## check all dependencies for security advisories and yanked versions; downloads the RustSec database from GitHub
	$(CARGO_DENY) check advisories

areas:       ## check the area code and time zone tables against their sources. ARGS=--write regenerates them
	"$$(tools/python.sh tools/areas.txt)" tools/areas.py core/src/number/jurisdiction/areas.txt $(ARGS)
	"$$(tools/python.sh tools/areas.txt)" tools/zones.py core/src/policy/zones.txt $(ARGS)

# Some systems set NAME in the environment, so only the command line selects a benchmark.
bench: setup ## run the microbenchmarks, then load-test a single-process cluster. NAME=backup runs another benchmark; NAME=help lists them
	DNC=$(DNC) tools/bench.sh '$(if $(filter command line,$(origin NAME)),$(NAME))' $(ARGS)

bench-compare: tools ## compare a cluster with Redis, Valkey, PostgreSQL and nginx, into docs/performance.md. ARGS="--rounds 5 --only rest_check" goes to dnc-bench
	@tools/setup.sh --bench
	DNC=$(DNC) tools/bench-compare.sh $(ARGS)
	$(MAKE) bench bench-scrub NAME=listeners ARGS=

bench-scrub: build ## compare a scrub of 1 million rows with DuckDB, into docs/performance.md
	DNC=$(DNC) tools/bench-scrub.sh docs/performance.md

flame: WORKS = packed_bulk stream unary
flame: tools ## write flame graphs of a cluster under load to docs/; needs root. Option: WORKS=stream
	@tools/setup.sh --flame
	DNC=$(DNC) tools/flame.sh $(WORKS)

instructions: setup ## compare the instruction counts of the inner loops with docs/instructions.json. ARGS=--write updates the file
	@tools/setup.sh --count
	cargo build --release --workspace --examples
	@tools/instructions.py $(CARGO_TARGET_DIR)/release/examples/inner_loops docs/instructions.json $(ARGS)

soak: MINUTES = 120
soak: tools  ## run a mixed load with imports, backups and restarts, and fail on unbounded growth. Options: MINUTES=120 LOAD=1
	DNC_TESTS_BINARY=$(DNC) $(BENCH) soak --minutes $(MINUTES) $(if $(LOAD),--load $(LOAD)) --samples $(CARGO_TARGET_DIR)/soak.jsonl

sim: SEEDS = 50
sim: setup   ## run the deterministic simulation of a cluster. Option: SEEDS=1000
	cargo build --release --workspace --bin dnc-sim
	$(SIM) run --seeds $(SEEDS) --from $(SEED)

chaos: tools ## run every chaos scenario against a real cluster; needs root. Options: SEED=7 MINUTES=2
	@tools/setup.sh --chaos
	DNC_TESTS_BINARY=$(DNC) $(CHAOS) run --scenario all --seed $(SEED) --minutes $(MINUTES)

chaos-smoke: MINUTES = 0.5
chaos-smoke: build ## run a few chaos scenarios in under 5 minutes; needs root. MINUTES=0 runs one round of each
	@tools/setup.sh --chaos
	cargo build --release --workspace --bin dnc-chaos
	DNC_TESTS_BINARY=$(DNC) $(CHAOS) run --scenario smoke --seed $(SEED) --minutes $(MINUTES)

# The binary with the bugs is built first and put aside: what is called dnc in the end has none.
chaos-mutants: override DNC = $(CARGO_TARGET_DIR)/release/dnc
chaos-mutants: setup ## inject known bugs and report which scenario finds each; needs root. Option: SEEDS=3
	@tools/setup.sh --chaos
	cargo build --release --workspace --bin dnc --features dnc-cli/planted-bugs
	cp $(DNC) $(DNC)-planted
	cargo build --release --workspace --bins
	DNC_TESTS_BINARY=$(DNC)-planted $(CHAOS) mutants --seeds $(SEEDS)

fuzz: setup  ## run each fuzz target. Options: FUZZ_SECONDS=600 TARGETS="resp sip"
	tools/fuzz.sh "$(FUZZ_SECONDS)" $(TARGETS)

NIGHTLY = tests interfaces packages release faults
.PHONY: $(addprefix nightly-,$(NIGHTLY))
nightly:     ## the checks that are too slow for CI, in the five parts below; takes hours, needs root
	$(MAKE) --keep-going $(addprefix nightly-,$(NIGHTLY))

nightly-tests: ## all tests and both upgrades on the optimized binary, and the instruction counts
	$(MAKE) test test-upgrade test-upgrade-offline instructions ALL=1 PROFILE=release

nightly-interfaces: ## the API, clients, calling hours, integrations, console and dashboards on the optimized binary
	$(MAKE) api-test client-test test-clients test-generated-clients test-hours test-year test-integrations test-console test-ftc test-dashboards EXAMPLES=50 SECONDS_MAX=3600 PROFILE=release

nightly-packages: ## the chart, the image and the Debian package
	$(MAKE) test-chart test-image test-deb test-deb-image

nightly-release: test-release ## the files of a release

nightly-faults: ## simulation, fuzzing and chaos
	$(MAKE) sim fuzz chaos SEEDS=500 MINUTES=2

ci:          ## run the CI steps
	.ci/run
