# Convenience targets around Meson and Ninja. `make help` lists them.
#
# BUILD                  build directory (default: build)
# PREFIX, DESTDIR        where `make install` installs
# ETCD_NAMES             no: do not install under etcd's names
# ARGS                   extra arguments for run, bench and others
# T, SECS                fuzz target and duration
# SEED, STEPS, SCENARIO  for `make sim`
# HOURS                  for `make sim-marathon`

BUILD ?= build
PREFIX ?= /usr/local
DESTDIR ?=
ARGS ?=
SECS ?= 600
JOBS ?= $(shell nproc)
SEED ?= 1
STEPS ?=
SCENARIO ?=
HOURS ?= 1
MESON_OPTS ?=
ETCD_NAMES ?= yes
ARCH ?=

.DEFAULT_GOAL := all
.PHONY: all programs help deps run cluster test test-all test-rest unit e2e systemd sim sim-marathon sim-mutants corruption backup-model sim-asan check format bench whole instructions size drill failover swarm fuzz fuzz-cost interop install image dist deb asan tsan cov cov-sim clean

all: $(BUILD)/build.ninja
	@ninja -C $(BUILD) -j $(JOBS)

## programs only what people start, without tests: half the time of all
programs: $(BUILD)/build.ninja
	@ninja -C $(BUILD) -j $(JOBS) $(addprefix bin/,cairn cairnctl cairnutl etcd etcdctl etcdutl)

help:
	@sed -n 's/^## //p' Makefile

## all      build into build/, binaries in build/bin/ (the default)
$(BUILD)/build.ninja: | deps
	@meson setup $(BUILD) --prefix $(PREFIX) $(MESON_OPTS)

## deps     install the Debian packages that are missing (root or sudo)
deps:
	@tools/deps.sh build

## run      a single member on 127.0.0.1:2379, data in ./default.etcd
run:
	@[ -e $(BUILD)/bin/cairn ] || echo "Building the programs: a minute or so on two cores, once." >&2
	@$(MAKE) --no-print-directory programs
	@echo "A member on http://127.0.0.1:2379, and /console there for a browser; Ctrl-C ends it." >&2
	@exec $(BUILD)/bin/cairn $(ARGS)

## cluster  three members over TLS on this machine, data and certificates in ./cluster.etcd
cluster: programs
	@tools/deps.sh cluster
	@exec tools/cluster.py --build $(BUILD) $(ARGS)

## test     unit tests, 50 seeds of the simulator, the first scripts end to end: a few minutes from a clone on
test:
	@tools/deps.sh build test
	@$(MAKE) --no-print-directory all
	@tools/run_tests.py --build $(BUILD) --set test

## test-all test, and then all that takes longer: about 25 minutes on two cores; what .ci/run is
test-all:
	@.ci/run

test-rest: all
	@tools/deps.sh build test fuzz
	@tools/prometheus.sh $(BUILD)/prometheus
	@tools/run_tests.py --build $(BUILD) --set rest

## unit     unit and crash tests only
unit: all
	@tools/run_tests.py --build $(BUILD) --only unit,crash

## e2e      end-to-end tests only; SLOW_MS=300: on a bad disk, which finds tests that depend on speed
e2e: all
	@$(if $(SLOW_MS),SLOW_DISK_SYNC_MS=$(SLOW_MS) LD_PRELOAD=$(abspath $(BUILD))/test/bench/libcairn_slow_disk.so) tools/run_tests.py --build $(BUILD) --only first,e2e

## systemd  docs/operations.md, block by block, on machines whose first process is systemd (root; about 5 minutes)
systemd: all
	@tools/deps.sh cluster test
	@CAIRN_SYSTEMD=1 python3 test/e2e/operations_test.py --build $(BUILD) $(ARGS)

## sim      a whole cluster under one seed: make sim SEED=7 [STEPS=100000] [SCENARIO=name]; trace in build/sim/trace.txt
sim: all
	@$(BUILD)/sim/simulator --seed $(SEED) $(if $(STEPS),--steps $(STEPS)) \
	  $(if $(SCENARIO),--scenario $(SCENARIO)) --trace $(BUILD)/sim/trace.txt

## sim-marathon  seed after seed for HOURS hours on all cores; failures say how to replay them; SCENARIO=name,... instead of mixed runs
sim-marathon: all
	@tools/sim_marathon.py --build $(BUILD) --hours $(HOURS) --scenario "$(SCENARIO)"

## sim-mutants   breaks rules of the sources on purpose, one at a time: the simulator must find each
sim-mutants: all
	@tools/sim_mutants.py $(ARGS)

## corruption  5,000 random corruptions of a database beside lagging peers: no wrong byte, no divergence (ARGS="500 7": count, first seed)
corruption: all
	@$(BUILD)/test/unit/node/corruption_test $(or $(ARGS),5000)

## sim-asan  the same seeds under the address and undefined behaviour sanitizers: nothing to report, the same traces
sim-asan: all
	@[ -f build-asan/build.ninja ] || meson setup build-asan -Db_sanitize=address,undefined -Db_lundef=false --buildtype=debugoptimized
	@ninja -C build-asan -j $(JOBS) sim/simulator && tools/sim_same.py --build $(BUILD)

## check    formatting, layers, function length, READMEs, dead references and functions, clang-tidy
check:
	@tools/deps.sh build check
	@$(MAKE) --no-print-directory all
	@tools/check.py --build $(BUILD)

## format   run clang-format over the tree
format:
	@git ls-files '*.c' '*.h' | xargs clang-format -i

## bench    rates, latencies, CPU and memory beside the real etcd, in alternating pairs (ARGS=--quick)
bench: all whole
	@tools/deps.sh build bench
	@python3 test/bench/bench.py --build $(BUILD) --server $(BUILD)-whole/bin/cairn $(ARGS)

# The server with link-time optimization, as the packages build it.
whole: $(BUILD)-whole/build.ninja
	@ninja -C $(BUILD)-whole -j $(JOBS) bin/cairn

$(BUILD)-whole/build.ninja: | deps
	@meson setup $(BUILD)-whole -Dtests=false -Dwhole_server=true

## instructions  of the server for a put, a get, a transaction, by room of the source (ARGS="--against OLD/bin/cairn")
instructions: all
	@tools/deps.sh build bench
	@python3 test/bench/instructions.py --build $(BUILD) $(ARGS)

## size     what 1, 10 and 100 million keys and 100 GB cost, at a start, in memory and at work (ARGS="--sizes 1M,10M")
size: all whole
	@tools/deps.sh build bench
	@python3 test/bench/large_store.py --build $(BUILD) --server $(BUILD)-whole/bin/cairn $(ARGS)

## drill    the worst day again and again: what is lost, how soon it serves (ARGS="--runs 50 --jobs 10", --mib 2048)
drill: all
	@tools/deps.sh build cluster
	@python3 test/bench/drill.py --build $(BUILD) $(ARGS)

## backup-model  12,000 restores from tampered repositories, judged against the full history (ARGS="WORLDS FIRST_SEED")
backup-model: $(BUILD)/build.ninja
	@ninja -C $(BUILD) -j $(JOBS) test/unit/backup/backup_model_test
	@$(BUILD)/test/unit/backup/backup_model_test $(or $(ARGS),150)

## swarm    greedy clients of all kinds beside an innocent one (ARGS="--minutes 10 --seed 7 --how certificates")
swarm: all
	@tools/deps.sh build cluster
	@python3 test/bench/swarm.py --build $(BUILD) $(ARGS)

## failover  what clients notice when the leader is killed, cut off, stopped or moved, alongside etcd (ARGS="--runs 50")
failover: all
	@tools/deps.sh build cluster
	@python3 test/bench/bench_failover.py --build $(BUILD) $(ARGS)

## fuzz     one libFuzzer target for SECS seconds: make fuzz T=bolt_open SECS=600 (all without T)
fuzz:
	@tools/deps.sh build fuzz
	@tools/fuzz.sh "$(T)" $(SECS)

## fuzz-cost  the cost fuzz targets (test/fuzz/cost.h), SECS seconds each
fuzz-cost:
	@tools/deps.sh build fuzz
	@for t in cost_grpc cost_http1 cost_http2 cost_proxy; do tools/fuzz.sh $$t $(SECS) || exit 1; done

## interop  hand-over, side by side and differential fuzz with real etcd 3.5, 3.6, 3.7 (Go needed)
interop: all
	@test/interop/run.sh $(BUILD)

## asan     the unit and crash tests under address and undefined behaviour sanitizers
asan:
	@tools/deps.sh build
	@[ -f build-asan/build.ninja ] || meson setup build-asan -Db_sanitize=address,undefined -Db_lundef=false --buildtype=debugoptimized
	@ninja -C build-asan -j $(JOBS) && tools/run_tests.py --build build-asan --only unit,crash

## tsan     the unit tests and a load on a server under the thread sanitizer
tsan:
	@tools/deps.sh build
	@[ -f build-tsan/build.ninja ] || meson setup build-tsan -Db_sanitize=thread -Db_lundef=false --buildtype=debugoptimized
	@ninja -C build-tsan -j $(JOBS) && TSAN_OPTIONS="halt_on_error=1 exitcode=66 $$TSAN_OPTIONS" tools/run_tests.py --build build-tsan --only unit && \
	  python3 test/tsan/load.py --build build-tsan

## cov      line coverage of the unit tests (build-cov/coverage.txt)
cov:
	@tools/deps.sh build cov
	@[ -f build-cov/build.ninja ] || meson setup build-cov -Db_coverage=true
	@ninja -C build-cov -j $(JOBS) && tools/run_tests.py --build build-cov --only unit,crash && tools/cov.sh build-cov

## cov-sim  what the simulator reaches of raft, core, storage, auth and peer (build-cov/sim-coverage.txt)
cov-sim:
	@tools/deps.sh build
	@[ -f build-cov/build.ninja ] || meson setup build-cov -Db_coverage=true
	@ninja -C build-cov -j $(JOBS) sim/simulator && tools/sim_cov.py --build build-cov

## install  into $(DESTDIR)$(PREFIX); ETCD_NAMES=no leaves out etcd, etcdctl, etcdutl and the unit's alias
install: $(BUILD)/build.ninja
	@names=$(if $(filter no,$(ETCD_NAMES)),false,true); options=$(BUILD)/meson-info/intro-buildoptions.json; \
	  { grep -qF '"name": "prefix", "value": "$(PREFIX)"' $$options && \
	    grep -qF "\"name\": \"etcd_names\", \"value\": $$names" $$options; } || \
	  meson configure $(BUILD) --prefix $(PREFIX) -Detcd_names=$$names # it may have been set up for another
	@ninja -C $(BUILD) -j $(JOBS) installed
	@DESTDIR=$(DESTDIR) meson install -C $(BUILD) --no-rebuild $(if $(DESTDIR),--destdir $(DESTDIR))

## deb      Debian packages for the release that this runs on, in build/deb/: cairn, cairn-client, cairn-etcd-compat
deb:
	@tools/deps.sh build deb
	@tools/deb.sh $(BUILD)/deb

## dist     static programs in a tar file, with checksums and what is inside them, in build/dist/ (ARCH=arm64: for another processor)
dist:
	@tools/deps.sh build
	@$(if $(ARCH),tools/cross.sh,tools/dist.sh) $(BUILD)/dist $(ARCH)

## image    an OCI image of those, for docker load, podman load, skopeo; no daemon is needed to make it
image: dist
	@SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct) tools/image.py $(BUILD)/dist

## clean    remove the build folders
clean:
	@rm -rf build build-whole build-static* build-asan build-tsan build-cov build-fuzz
