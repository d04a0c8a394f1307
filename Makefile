# Tiercel. You need Go, make and git; the rest comes with the module.
#
#   make run     build and start one node on ./tiercel-data
#   make quick   the unit tests that your change affects
#   make test    the checks that find most, in about five minutes on two cores
#   make ci      the gate that every change must pass: .ci/run
#   make soak    all other checks; run it before closing an issue
#
# The others are for working on it; CONTRIBUTING.md says when.

# Every target compiles with the same flags, so that all share one build cache. Tests that run the go command inherit
# them. Only the race detector needs cgo.
# grpcnotrace leaves out gRPC's debug pages, whose templates keep the linker from removing unused methods (8 MB).
TAGS               := grpcnotrace
export GOFLAGS     := $(filter-out -trimpath -tags=%,$(shell go env GOFLAGS)) -trimpath -tags=$(TAGS)
export CGO_ENABLED := 0

# The version of a commit that has no Git tag.
RELEASE  := 0.2.0-dev
VERSION  ?= $(shell git describe --tags --exact-match --dirty 2>/dev/null || echo $(RELEASE))
DATA     ?= ./tiercel-data
# Public key of licences, in base64; `tiercel license keygen` makes a pair. Without one
# the program takes development licences, and no others.
LICENSE_KEY ?=
STAMP    := -X tiercel/internal/version.Version=$(VERSION) -X tiercel/internal/version.LicenseKey=$(LICENSE_KEY)
FUZZTIME ?= 5s
SPECTRAL := 6.17.1
# The sim targets play SEEDS seeds, starting at SEED. SEED alone replays one seed.
SEED     ?= 1
SEEDS    ?= $(if $(filter file,$(origin SEED)),100,1)
$(if $(CLUSTER_SEEDS)$(ACTOR_SEEDS)$(LINK_SEEDS)$(SPACE_SEEDS)$(RELEASE_SEEDS),$(error every sim target takes SEEDS=N))
MAX_BINARY_BYTES := 55000000
# Packages that run on real threads, where the race detector pays.
# actors/runtime/live is raced through internal/data/edge: its own tests start two networked
# nodes in one process, and protoactor's remote sets gRPC's global logger without a
# lock at every start.
RACED    := ./actors/runtime ./actors/runtime/sim ./internal/data/edge/... ./store/... ./clients/go \
	./httpapi ./httpapi/connection ./httpapi/request ./httpapi/files ./httpapi/admission ./httpapi/s3 \
	./httpapi/s3/sts ./internal/trust/identity ./internal/trust/issuers ./internal/trust/sealing \
	./cmd/tiercel/internal/login ./internal/env ./internal/services ./internal/trust/keyring ./internal/data/credit \
	./httpapi/hub ./httpapi/hub/cas ./internal/data/xet ./internal/data/releases ./internal/data/upstream \
	./internal/data/changes/... ./internal/data/webhooks ./httpapi/feeds

.DEFAULT_GOAL := build
.PHONY: run build test ci soak drills-gate drills-soak drills-s3 openapi golangci planted race drill-partitions \
	drill-disks drill-upgrade python s3-clients s3-conformance bench proto lint fuzz clean format size notices unit \
	stories seeds sim-random

run: build
	./bin/tiercel server --data-dir $(DATA)

# -w leaves out the debugger's tables. Stack traces, pprof and perf do not need them.
build:
	go build -ldflags "-w $(STAMP)" -o bin/tiercel ./cmd/tiercel

size: build
	@bytes=$$(wc -c <bin/tiercel); echo "bin/tiercel has $$bytes bytes; the limit is $(MAX_BINARY_BYTES)"; \
		[ $$bytes -le $(MAX_BINARY_BYTES) ]

notices:
	go test -count=1 ./tools/linked -update

DRILLS := ./tools/drill
# make lint vets all drills once. With go test, that would analyze all their libraries again.
DRILL_TEST := go test -vet=off -count=1
DRILL_TAGS := backup,conformance,disks,endurance,monitoring,oidc,partitions,readme,upgrade

# $(MISSING) CHECK NEEDS reports a check that cannot run on this machine, and fails if CI=true.
MISSING := "$(CURDIR)/.ci/missing"

# Runs each test of the simulator in its own process. A simulation uses one thread and little memory; these settings
# save about a quarter of its processor time.
SIMULATE = go test -vet=all -count=1 -timeout $(SIM_TIMEOUT) $(if $(TIERCEL_LOG)$(TIERCEL_TRACE),-v) \
	-exec 'env GOMAXPROCS=1 GOGC=400 "$(CURDIR)/.ci/shard"' ./actors/simtest
SIM_TIMEOUT = 20m
# make test plays the first seeds of these suites. make seeds plays the listed seeds of all suites.
MAIN_SUITES := ^Test(|Cluster|Space)Seeds$$
TEST_SEEDS  := 12

# BASE and DEPTH select the packages: see .ci/quick.
.PHONY: quick
quick: format
	@.ci/quick

# The seeds run on virtual time, so they can use the processor while unit tests wait for a real clock or a disk.
test: format size
	@$(MAKE) --no-print-directory -j2 unit first-seeds

.PHONY: first-seeds
first-seeds:
	TIERCEL_SEEDS=$(TEST_SEEDS) nice $(SIMULATE) -run '$(MAIN_SUITES)'

# The architecture test and the checks of generated files are Go tests like the others. They read all of the source, so
# results are not cached. Planted bugs are only checked to fit the code. Many tests wait, so there is one more process
# than there are cores. GOGC also applies to the linker, which takes a quarter of the time.
unit:
	GOGC=400 go test -p $$(($$(getconf _NPROCESSORS_ONLN) + 1)) -vet=all -count=1 -timeout 20m \
		-skip TestPlantedBugsAreCaught \
		$$(go list ./... | grep -v -e /tools/drill -e /tools/reference -e /actors/simtest$$)

stories:
	$(SIMULATE) -skip 'Seeds$$'

seeds:
	$(SIMULATE) -run 'Seeds$$'

# Compares the catalog with that of the previous release, which is built from the Git history. Tests record their
# commands in the directory COMMAND_LOGS, if that is set. The gate records its earlier stages that way.
.PHONY: reference commands catalog-commands
COMPARE := GOGC=200 go test -vet=all -count=1 -timeout 20m -v ./tools/reference
reference: $(if $(COMMAND_LOGS),,commands)
	$(COMPARE) -logs "$(or $(COMMAND_LOGS),$(CURDIR)/bin/commands)"

commands catalog-commands: export COMMAND_LOGS := $(CURDIR)/bin/commands
commands: catalog-commands
	$(SIMULATE) -run '$(MAIN_SUITES)'

catalog-commands:
	rm -rf "$$COMMAND_LOGS" && mkdir -p "$$COMMAND_LOGS"
	go test -vet=off -count=1 -timeout 20m ./cluster/catalog

# Each trial has its own time limit. The total is generous, because the soak gives this part a low priority. The
# commands of the catalog's tests must reveal every planted change of a rule, without those of the simulator.
planted: catalog-commands
	go test -count=1 -v -timeout 180m -run TestPlantedBugsAreCaught ./tools/planted

# Changes the packages PKG in small ways, and lists the changes that no test notices: docs/howto/mutation.md.
# Gremlins can only run a package's own tests, so TESTS leaves it out.
.PHONY: mutate mutate-clauses mutate-operators
mutate: mutate-clauses $(if $(TESTS),,mutate-operators)

mutate-clauses:
	@go run ./tools/mutate -files '$(FILES)' -tests '$(TESTS)' -run '$(value RUN)' -skip '$(value SKIP)' \
		-only '$(ONLY)' $(PKG)

# The time limit is a multiple of the first run of the tests, which may come from the cache, and it includes compiling.
mutate-operators: bin/gremlins
	@for package in $(or $(PKG),$(error set PKG, such as PKG=./cluster/durability)); do \
		bin/gremlins unleash --workers 1 --timeout-coefficient 200 --output-statuses lct $$package || exit; done

bin/gremlins: .ci/gremlins/go.mod
	go -C .ci/gremlins build -o ../../bin/gremlins github.com/go-gremlins/gremlins/cmd/gremlins

ci:
	@.ci/run

# Each part is a target. make soak PARTS='race planted' runs only those, and WITHOUT leaves some out. SOAK_SEED repeats
# a run's random seeds. .ci/soak divides the parts among lanes, which keep this order. The drills that mostly wait come
# early, next to the linters and the race detector.
PARTS := lint golangci docs kubernetes packages-test fuzz sim-random sweeps drill-arm64 drill-windows planted \
	race drill-partitions drill-platforms \
	drills-soak monitoring drill-disks drill-oidc drill-backup drill-minio openapi drill-upgrade drills-s3 \
	dashboard-test applications s3-conformance ml
soak:
	@.ci/soak $(filter-out $(WITHOUT),$(PARTS))

# Drills run real processes, one drill at a time. These three targets divide the drills without a build tag.
GATE_DRILLS := Kill_|Failover_|RollingRestart_|Contract_|Start_|TakeOver_|Index_Survives|Heal_Flipped|Access_ACluster
GATE_DRILLS := $(GATE_DRILLS)|Access_Personal|Budget_
GATE_DRILLS := ^Test($(GATE_DRILLS)|Recover_ACluster|Restore_ABackupIn|S3_TheGoSDK|S3_Access|Network_|Fixtures_)

drills-gate:
	$(DRILL_TEST) -timeout 20m -run '$(GATE_DRILLS)' $(DRILLS)

# Records the current cluster version: a cluster, its backups, the OpenAPI document and the protobuf schema. Then it
# checks all fixtures. Released ones never change, so it needs FORCE=1 to replace them.
.PHONY: fixtures
fixtures:
	$(DRILL_TEST) -run TestFixtures_TheCurrentOne $(DRILLS) -update $(if $(filter 1,$(FORCE)),-force)
	go test -vet=off -count=1 -run TestSchema_IsCompatible ./cluster/upgrade -update
	$(DRILL_TEST) -run TestFixtures_ $(DRILLS)

drills-s3: s3-clients
	$(DRILL_TEST) -timeout 20m -run '^TestS3_' -skip '$(GATE_DRILLS)' $(DRILLS)

drills-soak:
	$(DRILL_TEST) -v -timeout 60m -skip '$(GATE_DRILLS)|^TestS3_' $(DRILLS)

# The OpenAPI document against the rules of OpenAPI itself, its examples included. What
# it says of this server is a Go test.
openapi:
	@if ! command -v npm >/dev/null 2>&1; then \
		$(MISSING) "OpenAPI rules" "npm (Node.js)"; \
	elif [ ! -x bin/spectral-$(SPECTRAL)/node_modules/.bin/spectral ] && \
		! npm install --silent --no-save --no-audit --no-fund --ignore-scripts \
			--prefix bin/spectral-$(SPECTRAL) @stoplight/spectral-cli@$(SPECTRAL); then \
		$(MISSING) "OpenAPI rules" "spectral $(SPECTRAL), which npm could not install"; \
	else \
		bin/spectral-$(SPECTRAL)/node_modules/.bin/spectral lint --fail-severity warn \
			--ruleset .ci/spectral.yaml httpapi/openapi.json; \
	fi

# golangci-lint has more dependencies than Tiercel, so it has a separate module. It is
# built once; its configuration is .golangci.yaml.
golangci: bin/golangci-lint
	bin/golangci-lint run ./...

bin/golangci-lint: .ci/golangci/go.mod
	go -C .ci/golangci build -o ../../bin/golangci-lint github.com/golangci/golangci-lint/v2/cmd/golangci-lint

race:
	@if command -v "$$(go env CC)" >/dev/null 2>&1; then \
		CGO_ENABLED=1 go test -p 1 -race -short -count=1 -timeout 20m $(RACED); \
	else \
		$(MISSING) "race detector" "a C compiler (gcc)"; \
	fi

# Seeds outside the list. CONTRIBUTING.md describes the suites.
SIMS := sim-repair sim-load sim-cluster sim-actors sim-space sim sim-links sim-locks sim-releases sim-access
SIMS += sim-uploads sim-reads sim-hub sim-disks sim-durability sim-operator sim-single-host sim-feeds
.PHONY: $(SIMS)
sim:          SUITES :=
sim-cluster:  SUITES := Cluster
sim-actors:   SUITES := Actor|LinkActor|Merge
sim-repair:   SUITES := Repair
sim-disks:    SUITES := Disk
sim-load:     SUITES := Load|Saturation
sim-links:    SUITES := Link
sim-space:    SUITES := Space
sim-uploads:  SUITES := Upload
sim-reads:    SUITES := Read
sim-locks:    SUITES := Lock
sim-access:   SUITES := Access
sim-hub:      SUITES := Mirror|Lease
sim-releases: SUITES := Release|SteppedRelease|Commit
sim-durability: SUITES := Durability
sim-operator: SUITES := Operator
sim-single-host: SUITES := SingleHost
sim-feeds:    SUITES := Feed
$(SIMS): SIM_TIMEOUT = 120m
$(SIMS):
	TIERCEL_SEED=$(SEED) TIERCEL_SEEDS=$(SEEDS) $(SIMULATE) -run '^Test($(SUITES))Seeds$$'

.PHONY: sweeps
sweeps:
	go test -count=1 -timeout 30m ./cmd/tiercel/internal/sweep -all-modes

.PHONY: sim-coverage
sim-coverage:
	@GOGC=400 .ci/sim-coverage

# Plays this many seeds of each target, starting at SOAK_SEED or at a random seed. xargs prints each command. The time
# limits are generous, because the soak gives this part the lowest priority.
RANDOM_SEEDS := sim-uploads SEEDS=40 sim-reads SEEDS=20 sim-hub SEEDS=12 sim-disks SEEDS=60 sim-durability SEEDS=100 \
	sim-cluster SEEDS=80 sim-actors SEEDS=20 sim-space SEEDS=100 sim SEEDS=400 sim-links SEEDS=20 \
	sim-locks SEEDS=20 sim-releases SEEDS=10 sim-repair SEEDS=60 sim-load SEEDS=100 sim-access SEEDS=40 \
	sim-operator SEEDS=100 sim-single-host SEEDS=30 sim-feeds SEEDS=26
sim-random: export COMMAND_LOGS := $(CURDIR)/bin/commands-random
sim-random:
	@rm -rf "$$COMMAND_LOGS" && mkdir -p "$$COMMAND_LOGS"
	@echo $(RANDOM_SEEDS) | \
		xargs -t -n 2 -P 2 make -s TIERCEL_ENCODING=half \
			SEED=$(or $(SOAK_SEED),$$(od -An -N4 -tu4 /dev/urandom | tr -d ' '))
	$(COMPARE) -timeout 120m -run FromEveryLog -logs "$$COMMAND_LOGS" -all-kinds=false

# A network namespace cannot reach the module proxy.
.PHONY: modules
modules:
	go mod download

# Partitions of real processes by a packet filter, in a separate network namespace;
# it needs root and iptables.
drill-partitions: modules
	@if unshare -n iptables -L >/dev/null 2>&1; then \
		unshare -n sh -c 'ip link set lo up && \
			$(DRILL_TEST) -timeout 20m -tags $(TAGS),partitions -run TestPartition -v $(DRILLS)'; \
	else \
		$(MISSING) "partitions" "root, unshare, ip and iptables"; \
	fi

# The commands of README.md and two guides. They use the default ports, so they get a network namespace if possible.
.PHONY: drill-readme
drill-readme: modules
	@export PYTHON='$(PYTHON)'; \
	test="$(DRILL_TEST) -tags $(TAGS),readme -run TestReadme $(DRILLS)"; \
	if unshare -n ip link set lo up 2>/dev/null; then unshare -n sh -c "ip link set lo up && $$test"; else $$test; fi

# Disks of real processes that hang, fail and fill up, in a separate mount namespace;
# it needs root, loop devices and mkfs.ext4.
drill-disks:
	@if unshare -m sh -c 'mount --make-rprivate / && d=$$(mktemp -d) && truncate -s 16M $$d.img && \
			mkfs.ext4 -q -F $$d.img && mount -o loop $$d.img $$d && umount $$d; \
			s=$$?; rm -rf $$d $$d.img; exit $$s' >/dev/null 2>&1; then \
		tests=TestDisk; if ! command -v bindfs >/dev/null 2>&1; then \
			tests=TestDisk_OneThat; $(MISSING) "a disk that answers nothing" "bindfs" || exit; fi; \
		unshare -m sh -c 'mount --make-rprivate / && \
			$(DRILL_TEST) -timeout 20m -tags $(TAGS),disks -run '"$${tests}"' -v $(DRILLS)'; \
	else \
		$(MISSING) "disks" "root, unshare, loop devices and mkfs.ext4"; \
	fi

# Renders the Helm chart with many values. drill-platforms installs it.
.PHONY: kubernetes manifests
kubernetes: build
	go -C deploy/helm/test test -count=1 .

manifests:
	go -C deploy/helm/test test -count=1 -run TestChart_ThePlainManifests -update

# The previous release and a test-only next version under load: upgrade, downgrade, finalization, and links.
drill-upgrade:
	$(DRILL_TEST) -timeout 75m -tags $(TAGS),upgrade -run TestUpgrade -v $(DRILLS)

# A secure cluster with all features, random faults and an upgrade, for DRILL_MINUTES (90). It is not part of the soak.
.PHONY: endurance
endurance:
	$(DRILL_TEST) -timeout 0 -failfast -tags $(TAGS),endurance -run TestEndurance -v $(DRILLS)

# Issuers, STS and `tiercel login` against a third-party OpenID provider.
OIDC_PROVIDER := .ci/oidc/node_modules/.package-lock.json
.PHONY: drill-oidc
drill-oidc: ml-env
	@if command -v npm >/dev/null 2>&1; then \
		$(MAKE) -s $(OIDC_PROVIDER) && \
			ML_ENV=$(ML_ENV) $(DRILL_TEST) -timeout 20m -tags $(TAGS),oidc -run TestOIDC_ $(DRILLS); \
	else \
		$(MISSING) "OIDC drills" "Node.js 26 and npm"; \
	fi

# A backup to MinIO, the loss of the cluster, and two restores. MINIO names a server that you installed yourself.
MINIO ?= $(CURDIR)/bin/minio/bin/minio
.PHONY: drill-backup drill-minio minio
drill-backup: minio
	@if program=$$(command -v "$(MINIO)"); then \
		MINIO=$$(realpath "$$program") $(DRILL_TEST) -timeout 20m -tags $(TAGS),backup -run TestBackup_ $(DRILLS); \
	else \
		$(MISSING) "backup drill" "micromamba, or a MinIO server in MINIO"; \
	fi

# The commands of docs/operations/from-minio.md. MinIO's client mc must be next to the server, or in PATH.
drill-minio: minio
	@if program=$$(command -v "$(MINIO)"); then \
		PATH="$$(dirname "$$(realpath "$$program")"):$$PATH" MINIO=$$(realpath "$$program") \
			$(DRILL_TEST) -timeout 20m -tags $(TAGS),backup -run TestFromMinIO_ $(DRILLS); \
	else \
		$(MISSING) "MinIO drill" "micromamba, or a MinIO server in MINIO"; \
	fi

minio:
	@if [ "$(MINIO)" = "$(CURDIR)/bin/minio/bin/minio" ] && [ ! -x "$(MINIO)" -o ! -x bin/minio/bin/mc ]; then \
		command -v micromamba >/dev/null || { $(MISSING) MinIO micromamba; exit; }; \
		rm -rf bin/minio; \
		micromamba create -q -y -p "$(CURDIR)/bin/minio" --override-channels -c conda-forge minio-server=2025.01.20 \
			minio-client=2025.08.13.08.35.41; \
	fi

# The alert rules against their tests. Then all alerts and panels on a real Prometheus, while a drill hurts its cluster.
.PHONY: monitoring
monitoring:
	@if command -v prometheus >/dev/null 2>&1 && command -v promtool >/dev/null 2>&1; then \
		promtool check rules deploy/monitoring/alerts.yaml && \
		promtool test rules deploy/monitoring/alerts_test.yaml && \
		$(DRILL_TEST) -timeout 20m -tags $(TAGS),monitoring -run TestMonitoring $(DRILLS); \
	else \
		$(MISSING) "monitoring" "prometheus and promtool"; \
	fi

# The dashboard. Its bundle is committed, so only these targets need Node.js. CHROMIUM names another browser program.
DASHBOARD := httpapi/dashboard
DASHBOARD_TOOLS := bin/esbuild $(DASHBOARD)/node_modules/.package-lock.json
.PHONY: dashboard dashboard-test dashboard-screenshot

dashboard: $(DASHBOARD_TOOLS)
	cd $(DASHBOARD) && npm run -s format && npm run -s types && ./bundle dist

dashboard-test:
	@if ! command -v npm >/dev/null 2>&1 || ! node -e 'process.exit(+(parseInt(process.versions.node) < 26))'; then \
		$(MISSING) "dashboard" "Node.js 26 and npm"; exit; \
	fi; \
	set -e; $(MAKE) --no-print-directory build $(DASHBOARD_TOOLS) $(OIDC_PROVIDER) \
		.ci/hub/node_modules/.package-lock.json; cd $(DASHBOARD); \
	npm run -s format-check; npm run -s types; ./bundle generated/dist; \
	diff -rq dist generated/dist || { echo "the committed bundle is out of date; run: make dashboard"; exit 1; }; \
	if command -v "$${CHROMIUM:-chromium}" >/dev/null 2>&1; then npm test -s; else \
		$(MISSING) "dashboard in a browser" "chromium"; \
	fi

dashboard-screenshot: build $(DASHBOARD)/node_modules/.package-lock.json
	cd $(DASHBOARD) && npm run -s screenshot

bin/esbuild: .ci/esbuild/go.mod
	go -C .ci/esbuild build -o ../../bin/esbuild github.com/evanw/esbuild/cmd/esbuild

%/node_modules/.package-lock.json: %/package-lock.json
	cd $* && npm ci --loglevel=error --no-audit --no-fund --ignore-scripts

# The Python client against real nodes. PYTHON names the interpreter: the first one that has numpy, fsspec and pandas.
PYTHON_EXTRAS := -c 'import numpy, fsspec, pandas' 2>/dev/null
PYTHON ?= $(shell ! python3 $(PYTHON_EXTRAS) && /usr/bin/python3 $(PYTHON_EXTRAS) && \
	echo /usr/bin/python3 || echo python3)
python:
	@python='$(PYTHON)'; if ! $$python -c 'import sys; sys.exit(sys.version_info < (3, 9))' 2>/dev/null; then \
		$(MISSING) "Python client" "Python 3.9"; \
	else \
		$(MAKE) --no-print-directory build && cd clients/python && \
			TIERCEL=$(CURDIR)/bin/tiercel $$python tests/run.py; \
	fi

# Real AI tools against real nodes: clients/python/tests/ml, in a conda-forge environment with the packages of
# .ci/ml.txt. ML_ENV names an environment that you installed yourself; ML_TESTS selects files or passes pytest options.
ML_ENV   ?= $(CURDIR)/bin/ml
ML_TESTS ?= tests/ml tests/test_arrays.py::Arrays tests/test_readme.py
.PHONY: ml ml-env
ml: ml-env
	cd .ci/hub && npm ci --silent --no-audit --no-fund --ignore-scripts || $(MISSING) @huggingface/hub npm
	@if [ -x $(ML_ENV)/bin/pytest ]; then \
		$(MAKE) --no-print-directory build && cd clients/python && \
			TIERCEL=$(CURDIR)/bin/tiercel PYTHONPATH=$$PWD:$$PWD/tests \
			$(ML_ENV)/bin/pytest -q -p no:cacheprovider $(ML_TESTS); \
	else \
		$(MISSING) "AI tools" "micromamba and the conda-forge packages of .ci/ml.txt"; \
	fi

# A failed installation leaves no environment. The copy of the list records what was installed.
ml-env:
	@if [ $(ML_ENV) = $(CURDIR)/bin/ml ] && ! cmp -s .ci/ml.txt bin/ml/ml.txt; then \
		command -v micromamba >/dev/null || { $(MISSING) "ML libraries" micromamba; exit; }; \
		rm -rf bin/ml; \
		micromamba create -q -y -p $(ML_ENV) --override-channels -c conda-forge -f .ci/ml.txt && \
			micromamba install -q -y -p $(ML_ENV) --override-channels -c conda-forge --no-deps \
				$$(sed -n "s/^# no-deps: //p" .ci/ml.txt) && \
			cp .ci/ml.txt bin/ml/ || { rm -rf bin/ml; exit 1; }; \
	fi

# Table formats, checkpoints, mounts and a container registry against a cluster behind HAProxy. The libraries need
# different versions of Python, so each list in .ci/applications becomes an environment.
APPLICATIONS := $(patsubst .ci/%.txt,bin/%/installed.txt,$(wildcard .ci/applications/*.txt))
APPLICATION_TOOLS := micromamba npm /usr/sbin/haproxy docker-registry skopeo rclone s3fs fusermount
.PHONY: applications applications-env
applications:
	@for tool in $(APPLICATION_TOOLS); do \
		command -v $$tool >/dev/null || { $(MISSING) "applications" "$$tool"; exit; }; \
	done; \
	[ -w /dev/fuse ] || { $(MISSING) "applications" "FUSE"; exit; }; \
	$(MAKE) --no-print-directory build ml-env applications-env && cd clients/python && \
		TIERCEL=$(CURDIR)/bin/tiercel PYTHONPATH=$$PWD:$$PWD/tests \
		$(ML_ENV)/bin/pytest -q -p no:cacheprovider tests/applications

applications-env: $(APPLICATIONS) .ci/applications/node_modules/.package-lock.json

bin/applications/%/installed.txt: .ci/applications/%.txt
	rm -rf $(@D)
	micromamba create -q -y -p "$(CURDIR)/$(@D)" --override-channels -c conda-forge -f $<
	cp $< $@

# Vectors a second that one Python process writes and gathers.
.PHONY: bench-python
bench-python: build
	$(PYTHON) clients/python/bench.py

# Prepares the SDKs that the S3 drills try, and names each client that cannot run. The SDK for JavaScript needs
# Node.js 26; s3fs needs root and FUSE.
s3-clients:
	go -C .ci/s3 build -o ../../bin/s3-minio ./minio
	cd .ci/s3 && npm ci --silent --no-audit --no-fund --ignore-scripts || $(MISSING) "the JavaScript SDK" npm
	@.ci/s3/have aws boto3 javascript minio-go rclone restic s3cmd s3fs || $(MISSING) "S3 drills" "those clients"

# The S3 test suites of versitygw and minio-go, judged against .ci/s3/expected-*.txt.
s3-conformance:
	go -C .ci/s3 build -o ../../bin/s3-versity ./versity
	go -C .ci/s3 build -o ../../bin/s3-minio-functional \
		"$$(go -C .ci/s3 list -f '{{.Dir}}' github.com/minio/minio-go/v7)/functional_tests.go"
	$(DRILL_TEST) -timeout 60m -tags $(TAGS),conformance -run TestConformance -v $(DRILLS)

# Packages and container images, in bin/dist. ARCH is amd64, arm64 or both.
HOST_ARCH   := $(shell go env GOHOSTARCH)
ARCH        ?= $(HOST_ARCH)
MAINTAINER  ?= $(shell git log -1 --format='%an <%ae>')
COMMIT_TIME ?= $(shell git log -1 --format=%ct 2>/dev/null || date +%s)
PLATFORMS   := linux-amd64 linux-arm64 darwin-amd64 darwin-arm64 windows-amd64
.PHONY: packages release image-push packages-test FORCE

$(PLATFORMS:%=bin/%/tiercel): bin/%/tiercel: FORCE
	GOOS=$(subst -, GOARCH=,$*) go build -ldflags "-s -w $(STAMP)" -o $@ ./cmd/tiercel

# Packages the programs among a target's prerequisites, and writes the checksums of all files in bin/dist.
PACKAGE = go -C deploy/packages run . -dir ../../bin/dist -version "$(VERSION)" -time $(COMMIT_TIME) \
	-maintainer "$(MAINTAINER)" -native ../../bin/tiercel $(addprefix ../../,$(filter bin/%,$^)) && ls -1sh bin/dist

packages: build $(ARCH:%=bin/linux-%/tiercel)
	rm -rf bin/dist
	$(PACKAGE)

# The manual's archive has the documents, and all files that they link to.
MANUAL = '*.md' docs deploy examples ':!deploy/packages' ':!deploy/helm/test' clients/go/doc.go store/codec/doc.go \
	messages/backup.proto actors/simtest/testdata/seeds.txt

# The manual as a site with navigation and search, in bin/docs/site. Broken links and anchors are errors.
DOCS_TOOLS := $(CURDIR)/bin/docs-tools
.PHONY: docs
docs: export PATH := $(PATH):$(DOCS_TOOLS)/bin
docs:
	@if ! command -v mdbook >/dev/null || ! command -v lychee >/dev/null; then \
		command -v micromamba >/dev/null || { $(MISSING) "the manual" "mdBook and lychee, or micromamba"; exit; }; \
		rm -rf "$(DOCS_TOOLS)"; \
		micromamba create -q -y -p "$(DOCS_TOOLS)" --override-channels -c conda-forge mdbook=0.5.2 lychee=0.23.0; \
	fi && .ci/docs $(MANUAL) ':!cluster'

# All files of a release. The same commit gives the same bytes with the same versions of Go, setuptools and wheel.
release: build $(PLATFORMS:%=bin/%/tiercel)
	rm -rf bin/dist
	PYTHON='$(PYTHON)' SOURCE_DATE_EPOCH=$(COMMIT_TIME) deploy/packages/wheel.sh bin/dist
	git archive --prefix=tiercel-manual/ -o bin/dist/tiercel-$(VERSION:v%=%)-manual.tar.gz HEAD $(MANUAL)
	$(PACKAGE)

image-push:
	go -C deploy/packages run . -dir ../../bin/dist -push "$(or $(IMAGE),$(error set IMAGE=REGISTRY/NAME:TAG))"

packages-test: bin/linux-$(HOST_ARCH)/tiercel
	@for tool in lintian rpm shellcheck systemd-analyze curl unzip; do \
		command -v $$tool >/dev/null || { $(MISSING) "packages" "$$tool"; exit; }; \
	done; \
	skip=; deploy/packages/testdata/sandbox.sh "$(CURDIR)/bin" true 2>/dev/null || { skip=TestAsRoot; \
		$(MISSING) "installed packages and the image" "root, unshare, ip and overlayfs" || exit; }; \
	PROGRAM=../../$< go -C deploy/packages test -vet=all -count=1 -timeout 20m -skip "$$skip" .

# The packages, the Compose file and the chart on real systemd, podman and Kubernetes; see tools/platforms/README.md.
.PHONY: drill-platforms drill-arm64 drill-windows
drill-platforms:
	@tools/platforms/drill.sh $(DRILL_PLATFORMS)

# Smoke tests of the programs for other machines, under qemu-user and Wine.
drill-arm64 drill-windows: drill-%:
	@tools/platforms/emulate.sh $*

bench: build
	go run ./bench suite

proto:
	go run ./tools/protogen
	go run ./tools/apidoc

format:
	@command -v gofmt >/dev/null || $(MISSING) "formatting" "gofmt"
	@unformatted=$$(gofmt -l .); \
	if [ -n "$$unformatted" ]; then echo "gofmt -w these files:"; echo "$$unformatted"; exit 1; fi

lint: format
	go vet -tags $(TAGS),$(DRILL_TAGS) ./...
	go tool staticcheck ./...

.PHONY: vulncheck
vulncheck:
	go run golang.org/x/vuln/cmd/govulncheck@v1.10.0 -tags $(TAGS) ./cmd/tiercel

fuzz:
	@.ci/fuzz $(FUZZTIME)

clean:
	rm -rf bin
