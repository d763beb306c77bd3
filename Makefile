# Convenience targets around Meson and Ninja. `make help` lists the usual ones, and `make help-all` all.
#
# BUILD                  build directory (default: build)
# PREFIX, DESTDIR        where `make install` installs
# ETCD_NAMES             no: do not install under etcd's names
# ARGS                   extra arguments for run, bench and others
# T, SECS                fuzz target and duration
# SEED                   the seed, or the first one, of the simulators and chaos
# STEPS, SCENARIO        for `make sim`
# RESUME, ONLY           for `make nightly` and `make release-check`
# HOURS                  for `make sim-marathon`
# CI                     if set, warnings are errors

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
# The system's Python has the packages that tools/setup/deps.sh installs. Another one may come first on PATH.
PYTHON ?= $(firstword $(wildcard /usr/bin/python3) python3)

GIVEN_SEED = $(if $(filter file,$(origin SEED)),,--seed $(SEED))
WERROR = $(if $(CI),true,false)
SETUP = meson setup -Dwerror=$(WERROR)
# $(call set_option,NAME,JSON_VALUE,VALUE) reconfigures $(BUILD) unless the option has that value.
has_option = grep -qF '"name": "$(1)", "value": $(2),' $(BUILD)/meson-info/intro-buildoptions.json
# A directory from an older checkout may not know the option yet.
learn_option = grep -qF '"name": "$(1)",' $(BUILD)/meson-info/intro-buildoptions.json || ninja -C $(BUILD) build.ninja
set_option = $(call has_option,$(1),$(2)) || { $(call learn_option,$(1)) && meson configure $(BUILD) -D$(1)=$(or $(3),$(2)); }
# A first `make run`, `make demo`, `make test` or `make cluster` compiles with -O1, which is much faster. Other targets raise that to -O2.
ifeq ($(CI)$(MESON_OPTS)$(filter-out run demo test cluster,$(or $(MAKECMDGOALS),all)),)
export QUICK_BUILD = -Doptimization=1
endif
optimize = $(if $(QUICK_BUILD),,! $(call has_option,optimization,"1") || meson configure $(BUILD) -Doptimization=2)
# After `sudo make install`, the build directory must still belong to its owner.
OWNER_ENV = env HOME=/nonexistent PATH=/usr/local/bin:/usr/bin:/bin # root's own directories are not readable
as_owner = $(if $(filter 0,$(shell id -u)),$(shell stat -c 'setpriv --reuid=%u --regid=%g --clear-groups $(OWNER_ENV)' $(BUILD) | grep -v reuid=0))

# Two goals must not configure one directory at the same time. Ninja uses all cores.
.NOTPARALLEL:
.DEFAULT_GOAL := all
.PHONY: all with-tests programs help deps run cluster test test-all test-rest nightly reference-programs asan-programs asan-server-programs tsan-programs tsan-all fuzz-programs analyze unit e2e systemd sim sim-join sim-standby sim-marathon sim-mutants corruption backup-model backup-clocks sim-asan check format docs docs-serve docs-reference kube-schema bench bench-recovery whole instructions size drill failover swarm fuzz fuzz-cost interop conformance install image dist deb asan tsan cov cov-sim clean

help:
	@sed -n '/^### Build/q; s/^## /  /p' Makefile
	@echo; echo '`make help-all` lists the other targets: more tests, fuzzing, benchmarks and packages.'

.PHONY: help-all
help-all:
	@sed -n 's/^### \(.*\)/\n\1/p; s/^## /  /p' Makefile | tail -n +2

### Start here

## run            run a single member on 127.0.0.1:2379, with data in ./default.etcd
run: quiet-programs
	@exec $(PYTHON) tools/setup/run.py $(BUILD) $(ARGS)

## demo           take three members through a failover, an undelete and a restore (under a minute)
demo: quiet-programs
	@tools/setup/deps.sh cluster
	@exec $(PYTHON) tools/setup/demo.py --build $(BUILD) $(ARGS)

.PHONY: demo quiet-programs
quiet-programs: program-deps
	@$(PYTHON) tools/setup/run.py $(BUILD) --only-build

## test           run the unit tests, 50 simulator seeds and the basic end-to-end tests (a few minutes)
test:
	@tools/setup/deps.sh build test
	@$(MAKE) --no-print-directory all
	@tools/test/run_tests.py --build $(BUILD) --only test

## check          run the static checks: formatting, layers, references, ruff, and clang-tidy on changed files
check:
	@tools/setup/deps.sh build check
	@$(MAKE) --no-print-directory all
	@tools/check/check.py --build $(BUILD)

## cluster        run three local members over TLS, with data and certificates in ./cluster.etcd
cluster: programs
	@tools/setup/deps.sh cluster
	@exec tools/setup/cluster.py --build $(BUILD) $(ARGS)

## format         run clang-format over the tree
format:
	@git ls-files '*.c' '*.h' | xargs clang-format -i

## all            build everything in build/, with the programs in build/bin/ (default)
all: with-tests
	@ninja -C $(BUILD) -j $(JOBS)

## programs       build only the programs, without tests (half the time of all)
programs: $(BUILD)/build.ninja
	@$(optimize)
	@ninja -C $(BUILD) -j $(JOBS) $(addprefix src/cmd/,cairn cairnctl cairnutl etcd etcdctl etcdutl)

## test-all       run what CI runs (.ci/run): test, then the slower suites (needs Go and root; about 20 minutes on two cores)
test-all:
	@.ci/run

## install        install into $(DESTDIR)$(PREFIX); ETCD_NAMES=no omits etcd, etcdctl, etcdutl and the etcd.service alias
install: $(BUILD)/build.ninja
	@$(as_owner) $(MAKE) --no-print-directory installed-programs
	@DESTDIR=$(DESTDIR) meson install -C $(BUILD) --no-rebuild $(if $(DESTDIR),--destdir $(DESTDIR))

## clean          remove the build directories
clean:
	@rm -rf build build-logs build-whole build-static* build-asan build-tsan build-cov build-fuzz* build-mutants

### Build

## deps           install the packages that `make all` needs (needs root or sudo)
deps:
	@tools/setup/deps.sh unit

### Test

## unit           run only the unit and crash tests
unit: all
	@tools/test/run_tests.py --build $(BUILD) --only unit,crash

## e2e            run only the end-to-end tests; SLOW_MS=300 simulates a slow disk to expose timing-dependent tests
e2e: all
	@tools/setup/deps.sh test-rest
	@$(if $(SLOW_MS),SLOW_DISK_SYNC_MS=$(SLOW_MS) LD_PRELOAD=$(abspath $(BUILD))/test/bench/libcairn_slow_disk.so) tools/test/run_tests.py --build $(BUILD) --only e2e-basic,e2e

## interop        run migration, side-by-side and differential fuzz tests against etcd 3.5, 3.6 and 3.7 (needs Go)
interop: all
	@tools/setup/deps.sh test-rest
	@tools/test/run_tests.py --build $(BUILD) --only interop

## conformance    run etcd's own e2e, common and robustness suites against the programs (needs Go; ARGS="TestCtlV3.*", --etcd)
conformance: with-tests programs
	@tools/setup/deps.sh test
	@test/conformance/run.py --build $(BUILD) $(ARGS)

## systemd        run the commands of the how-to pages on machines booted with systemd (needs root; about 10 minutes)
systemd: all
	@tools/setup/deps.sh cluster test
	@tools/test/run_tests.py --build $(BUILD) --only systemd

## containers     run the images and the Helm chart under a real kubelet (needs root, Go and micromamba; about 25 minutes)
.PHONY: containers
containers: image
	@tools/setup/deps.sh containers
	@tools/test/run_tests.py --build $(BUILD) --only containers

## nightly        run the slow tests, and search for new bugs (needs Go and root; about two hours); RESUME=1 continues, ONLY=a,b repeats suites
## release-check  run the remaining suites before a release (about six hours); also with RESUME=1 and ONLY
.PHONY: release-check
nightly release-check: all
	@tools/setup/deps.sh build $@
	@tools/test/run_tests.py --build $(BUILD) --tier $@ $(GIVEN_SEED) $(if $(ONLY),--only $(ONLY),$(if $(filter-out 0 no false,$(RESUME)),--resume))

### Simulator and fault injection

## sim            simulate a cluster with one seed: make sim SEED=7 [STEPS=100000] [SCENARIO=name]; trace in build/sim/trace.txt
sim: all
	@$(BUILD)/sim/simulator --seed $(SEED) $(if $(STEPS),--steps $(STEPS)) \
	  $(if $(SCENARIO),--scenario $(SCENARIO)) --trace $(BUILD)/sim/trace.txt

## sim-join       simulate 1,000 wipes of machines with --join, and 1,000 seeds each with two clusters, `cairnctl restore` and old disks
sim-join: with-tests
	@ninja -C $(BUILD) -j $(JOBS) sim/self_replace sim/two_clusters
	@printf '$(BUILD)/sim/%s --seed $(SEED)\n' 'two_clusters --restores --count 1000' 'two_clusters --returns --count 1000' 'two_clusters --count 1000' 'self_replace --wipes 1000' | \
	    xargs -L 1 -P $(JOBS) env

## sim-standby    simulate a standby and its source with 500 seeds: crashes, reseeds, restores, promotions (ARGS="--seed 7 --log")
sim-standby: with-tests
	@ninja -C $(BUILD) -j $(JOBS) sim/standby
	@$(BUILD)/sim/standby $(or $(ARGS),--seed $(SEED) --count 500)

## sim-marathon   run simulator seeds on all cores for HOURS hours and print how to replay failures; SCENARIO=name,... selects scenarios
sim-marathon: all
	@tools/sim/sim_marathon.py --build $(BUILD) --hours $(HOURS) --from $(SEED) --scenario "$(SCENARIO)"

## sim-mutants    mutation testing: inject bugs one at a time; the simulator must detect each
sim-mutants: all
	@tools/sim/sim_mutants.py $(ARGS)

## sim-asan       check that simulator seeds run cleanly and give the same traces under ASan and UBSan
sim-asan: all build-asan/build.ninja
	@ninja -C build-asan -j $(JOBS) sim/simulator && tools/sim/sim_determinism.py --build $(BUILD)

## chaos          inject faults into a cluster of the static release programs (needs root and Go): make chaos SEED=7 SECS=600 [MEMBERS=5] [ETCD_MEMBERS=1]
.PHONY: chaos chaos-production chaos-dynamic chaos-asan chaos-driver
run_chaos = exec $(BUILD)/chaos/chaos -etcd $(BUILD)/chaos/etcd -out $(BUILD)/chaos/$(SEED)-$$(date +%Y%m%d-%H%M%S) \
  -seed $(SEED) -duration $(SECS)s -members $(or $(MEMBERS),3) -etcd-members $(or $(ETCD_MEMBERS),0) -self-test
chaos: dist chaos-driver
	@$(run_chaos) -bin build-static/bin $(ARGS)

## chaos-production run chaos for 30 minutes with everything on: --join, DNS, PKI, S3, a standby, a memory limit, `cairnctl restore`
chaos-production:
	@$(MAKE) --no-print-directory chaos SECS=$(if $(filter file,$(origin SECS)),1800,$(SECS)) ARGS="-production $(ARGS)"

## chaos-asan     run the same for 10 minutes under ASan and UBSan, without the memory limit
chaos-asan: build-asan/build.ninja chaos-driver
	@ninja -C build-asan -j $(JOBS) $(addprefix src/cmd/,cairn cairnctl cairnutl)
	@$(run_chaos) -bin build-asan/bin -production -sanitized $(ARGS)

## chaos-dynamic  run chaos on build/bin, which adds the faults that need a preloaded library: wrong clocks and slow syncs
chaos-dynamic: programs chaos-driver
	@$(run_chaos) -bin $(BUILD)/bin $(ARGS)

chaos-driver:
	@tools/setup/deps.sh chaos
	@go -C test/chaos build -o $(abspath $(BUILD))/chaos/chaos .
	@$(if $(ETCD_MEMBERS),go -C test/interop/etcd-3.7 build -o $(abspath $(BUILD))/chaos/etcd go.etcd.io/etcd/server/v3)

## corruption     inject 5,000 random database corruptions while peers lag; check for wrong data and divergence (ARGS="500 7": count, first seed)
corruption: all
	@$(BUILD)/test/unit/node/corruption_test $(or $(ARGS),5000 $(SEED))

## backup-model   check 12,000 restores from tampered repositories against the full history (ARGS="WORLDS FIRST_SEED")
backup-model: with-tests
	@ninja -C $(BUILD) -j $(JOBS) test/unit/backup/backup_model_test
	@$(BUILD)/test/unit/backup/backup_model_test $(or $(ARGS),150 $(SEED))

## backup-clocks  step 20 backups through 400 days each, with clock jumps (ARGS="RUNS FIRST_SEED")
backup-clocks: with-tests
	@ninja -C $(BUILD) -j $(JOBS) test/unit/backup/backup_age_clock_test
	@$(BUILD)/test/unit/backup/backup_age_clock_test $(or $(ARGS),20 $(SEED))

## swarm          measure a well-behaved client's latency among abusive clients (ARGS="--minutes 10 --seed 7 --how certificates")
swarm: all
	@tools/setup/deps.sh build clients
	@$(PYTHON) test/bench/abuse_soak.py --build $(BUILD) $(ARGS)

## pki-soak       renew 30 s certificates 100 times and rotate the CAs under load, in 12 minutes (ARGS="--renewals 12 --validity 15")
.PHONY: pki-soak
pki-soak: programs
	@tools/setup/deps.sh clients
	@$(PYTHON) test/bench/pki_soak.py --build $(BUILD) $(ARGS)

### Sanitizers, fuzzing and coverage

## asan           run the unit tests, the crash tests, some simulator seeds and unusual clients under the address and undefined behavior sanitizers
asan: all
	@tools/setup/deps.sh test fuzz
	@tools/test/run_tests.py --build $(BUILD) --only asan,asan-server

## tsan           run the unit tests and a server load test under the thread sanitizer
tsan:
	@tools/setup/deps.sh build test
	@tools/test/run_tests.py --build $(BUILD) --only tsan-unit,tsan

## tidy           run check with clang-tidy on all files
.PHONY: tidy
tidy: all
	@tools/setup/deps.sh check
	@tools/check/check.py --build $(BUILD) --all

## analyze        run check with clang-tidy's static analyzer too (20 to 35 minutes on two cores)
analyze: all
	@tools/setup/deps.sh check
	@tools/check/check.py --build $(BUILD) --analyze

## fuzz           run libFuzzer and keep its corpus in fuzz-corpus/: make fuzz T=bolt_open SECS=600 (without T, all targets share the time)
fuzz:
	@tools/setup/deps.sh build fuzz
	@tools/test/fuzz.py --seconds $(SECS) $(GIVEN_SEED) $(T)

## fuzz-cost      run the cost fuzz targets (test/fuzz/cost.h) for SECS seconds
fuzz-cost:
	@$(MAKE) --no-print-directory fuzz T="cost_grpc cost_http1 cost_http2 cost_proxy"

## cov            report the line coverage of the unit tests (build-cov/coverage.txt)
cov:
	@tools/setup/deps.sh unit cov
	@[ -f build-cov/build.ninja ] || $(SETUP) build-cov -Db_coverage=true
	@ninja -C build-cov -j $(JOBS) && tools/test/run_tests.py --build build-cov --only unit,crash && tools/test/cov.sh build-cov

## cov-sim        report the simulator's coverage of raft, core, storage, auth and peer (build-cov/sim-coverage.txt)
cov-sim:
	@tools/setup/deps.sh unit
	@[ -f build-cov/build.ninja ] || $(SETUP) build-cov -Db_coverage=true
	@ninja -C build-cov -j $(JOBS) sim/simulator && tools/sim/sim_cov.py --build build-cov

### Benchmarks

## bench          compare throughput, latency, CPU and memory with etcd, in alternating runs (ARGS=--quick)
bench: all whole
	@tools/setup/deps.sh build bench
	@$(PYTHON) test/bench/bench.py --build $(BUILD) --server $(BUILD)-whole/bin/cairn $(ARGS)

## bench-recovery read, save, restore and rescue 1 GB, against `openssl sha256`
bench-recovery: programs
	@tools/setup/deps.sh test
	@$(PYTHON) test/bench/bench_recovery.py --build $(BUILD) $(ARGS)

## instructions   count the server's instructions per put, get and transaction, by module (ARGS="--against OLD/bin/cairn")
instructions: all
	@tools/setup/deps.sh build bench
	@$(PYTHON) test/bench/instructions.py --build $(BUILD) $(ARGS)

## size           measure startup, memory and maintenance with 1, 10 and 100 million keys and with 30 and 100 GB (ARGS="--sizes 1M,10M")
size: all whole
	@tools/setup/deps.sh build bench
	@$(PYTHON) test/bench/large_store.py --build $(BUILD) --server $(BUILD)-whole/bin/cairn $(ARGS)

## sustained      run 13,000 updates/s on three members for 30 minutes, with watchers, a backup and a replacement (ARGS="--rate 9000")
.PHONY: sustained
sustained: all whole
	@tools/setup/deps.sh bench
	@$(PYTHON) test/bench/sustained_load.py --build $(BUILD) --server $(BUILD)-whole/bin/cairn $(ARGS)

## failover       compare with etcd how clients are affected when the leader is killed, partitioned, stopped or moved (ARGS="--runs 50")
failover: all
	@tools/setup/deps.sh build clients
	@$(PYTHON) test/bench/bench_failover.py --build $(BUILD) $(ARGS)

## gray-failures  compare with etcd under slow or partial faults of DNS, disks and links (needs root and Go; ARGS="--only packet_loss")
.PHONY: gray-failures
gray-failures: all
	@tools/setup/deps.sh build chaos clients
	@$(PYTHON) test/bench/bench_gray_failures.py --build $(BUILD) $(ARGS)

## drill          disaster recovery drill: measure data loss (RPO) and recovery time (RTO) (ARGS="--runs 50 --jobs 10", --mib 2048)
drill: all
	@tools/setup/deps.sh build clients
	@$(PYTHON) test/bench/recovery_drill.py --build $(BUILD) $(ARGS)

### Documentation

## docs           build the documentation site in build/site/ and check its links (the first run downloads MkDocs from PyPI)
docs:
	@tools/setup/deps.sh docs
	@tools/docs/docs.sh $(BUILD) build

## docs-serve     serve the documentation, with search, on http://127.0.0.1:8000 (ARGS="-a 127.0.0.1:9000")
docs-serve:
	@tools/setup/deps.sh docs
	@exec tools/docs/docs.sh $(BUILD) serve $(ARGS)

## kube-schema    regenerate the table of Kubernetes' fields for `cairnctl get --decode` (needs Go)
kube-schema:
	@tools/generate/kube_schema.py

## docs-reference regenerate docs/reference/ from the tables of flags, commands and metrics
docs-reference: $(BUILD)/build.ninja
	@ninja -C $(BUILD) -j $(JOBS) src/cmd/cairn.1 src/cmd/cairnctl.1 src/cmd/cairnutl.1
	@tools/docs/docs_reference.py --build $(BUILD)

### Install and release

## deb            build packages for this Debian release in build/deb/: cairn, cairn-client, cairn-etcd-compat
deb:
	@tools/setup/deps.sh build deb
	@tools/release/deb.sh $(BUILD)/deb

## dist           build a tar file of static programs, with checksums, an SBOM and licenses, in build/dist/ (needs root; ARCH=arm64 cross-builds)
dist:
	@tools/setup/deps.sh dist
	@tools/release/in_root.sh dist.sh $(BUILD)/dist $(ARCH)

## image          build Cairn's OCI image and the replacements for etcd's images in build/dist/ (needs no daemon; ARCH=arm64 cross-builds)
image: dist
	@SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct) tools/release/in_root.sh image.py $(BUILD)/dist $(ARCH)

## image-push     push the images for amd64 and arm64: make image-push REGISTRY=registry.example.com/cairn [IMAGES=build/release] [ARCHES=amd64]
.PHONY: image-push
image-push:
	@tools/setup/deps.sh push
	@tools/release/image_push.py $(or $(IMAGES),$(BUILD)/dist) "$(REGISTRY)" $(if $(ARCHES),--arches "$(ARCHES)") $(ARGS)

## release        build the packages, archives, images and checksums of a tag in build/release/ (TAG=v1.2.3, ARCHES="amd64 arm64")
.PHONY: release
release:
	@tools/release/release.sh $(BUILD) "$(TAG)" $(ARCHES)

# Internal targets.

# The tests are left out at first, so that the programs need none of their dependencies.
$(BUILD)/build.ninja: | program-deps
	@$(SETUP) $(BUILD) --prefix $(PREFIX) -Dtests=$(HAS_TESTS) -Dfailpoints=$(HAS_TESTS) $(QUICK_BUILD) $(MESON_OPTS)

HAS_TESTS = false
with-tests: HAS_TESTS = true
with-tests: deps $(BUILD)/build.ninja
	@$(optimize)
	@$(call set_option,tests,true)
	@$(call set_option,failpoints,true)
	@$(if $(CI),$(call set_option,werror,true))

.PHONY: installed-programs
installed-programs:
	@$(optimize)
	@$(call set_option,failpoints,false)
	@$(call set_option,prefix,"$(PREFIX)",$(PREFIX))
	@$(call set_option,etcd_names,$(if $(filter no,$(ETCD_NAMES)),false,true))
	@ninja -C $(BUILD) -j $(JOBS) installed
	@rm -f $(BUILD)/meson-logs/install-log.txt # it may belong to root

.PHONY: program-deps
program-deps:
	@tools/setup/deps.sh build

test-rest: all
	@tools/setup/deps.sh build test-rest
	@tools/test/run_tests.py --build $(BUILD) --only rest

# The programs that tools/test/run_tests.py builds for its suites.
reference-programs:
	@python3 test/interop/reference.py --build $(BUILD) 3.7

build-asan/build.ninja: | deps
	@$(SETUP) build-asan -Dfailpoints=true -Db_sanitize=address,undefined -Db_lundef=false

build-tsan/build.ninja: | deps
	@$(SETUP) build-tsan -Dfailpoints=true -Doptimization=1 -Db_sanitize=thread -Db_lundef=false

asan-programs: build-asan/build.ninja
	@ninja -C build-asan -j $(JOBS)

# The fuzz targets already compile most of the server with ASan and UBSan.
asan-server-programs: fuzz-programs
	@ninja -C build-fuzz-O0 -j $(JOBS) src/cmd/cairn test/use_after_free

tsan-programs: build-tsan/build.ninja
	@ninja -C build-tsan -j $(JOBS) src/cmd/cairn src/cmd/cairnctl

tsan-all: build-tsan/build.ninja
	@ninja -C build-tsan -j $(JOBS)

build-fuzz/build.ninja build-fuzz-O0/build.ninja:
	@CC=clang CC_LD=lld $(SETUP) $(@D) -Dfuzz=true -Doptimization=$(if $(findstring O0,$@),0,2) -Dtests=false \
	    -Db_sanitize=address,undefined -Db_lundef=false

fuzz-programs: build-fuzz-O0/build.ninja
	@ninja -C build-fuzz-O0 -j $(JOBS) fuzz-programs

# The server with link-time optimization, as the packages build it.
whole: $(BUILD)-whole/build.ninja
	@ninja -C $(BUILD)-whole -j $(JOBS) src/cmd/cairn

$(BUILD)-whole/build.ninja: | deps
	@$(SETUP) $(BUILD)-whole -Dtests=false -Dwhole_server=true
