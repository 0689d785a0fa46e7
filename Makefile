# make help lists the targets.

GO            ?= go
# Most tests with real servers wait for a lock, a lease or the end of a process. So many tests run at the same time,
# TEST_PARALLEL in each package, and TEST_AT_ONCE packages.
TEST_PARALLEL ?= 8
TEST_AT_ONCE  ?= 3
BENCHFLAGS    ?=
FUZZTIME      ?= 10s
PACKAGES      ?=
PART          ?=

GOLANGCI_LINT_VERSION := v2.15.0
GOLANGCI_LINT         := $(CURDIR)/bin/golangci-lint-$(GOLANGCI_LINT_VERSION)

# The folders of all modules in go.work.
MODULES := $(shell $(GO) work edit -json | sed -n 's/^.*"DiskPath": "\(.*\)".*$$/\1/p')

.DEFAULT_GOAL := help
.PHONY: help test test-servers test-race test-long sim bench bench-brokers bench-peers bench-pairs services example shop package fmt fuzz clean \
	lint lint-format lint-vet lint-golangci lint-errortext lint-modules lint-pinned pin bin/services bin/yekbar.git

help: ## Print this list
	@sed -n 's/^\([a-z][a-z-]*\):.*## \(.*\)$$/\1	\2/p' $(MAKEFILE_LIST) | while IFS='	' read -r name what; do printf '  %-13s %s\n' "$$name" "$$what"; done

bin/services:
	@$(GO) build -o $@ ./internal/integration/cmd/services

# bin/services ends when its parent process ends. So the lines below call it without a shell in between: its
# parent is make.

SHORT = -short -vet=off -p $(TEST_AT_ONCE) -parallel $(TEST_PARALLEL) -timeout 15m $(TESTFLAGS)
# bin/services counts the results, unless TESTFLAGS asks for the output of go test itself.
COUNT = $(if $(filter -v -json,$(TESTFLAGS)),,--count)
TEST  = $(GO) test $(if $(COUNT),-json) $(SHORT)

# make test has five minutes on two cores, and compiling takes half of them. So it has no race detector, no SQLite in C,
# and compiles only packages with tests. It runs all packages except SERVERS, the slowest first, and then BASIC.
SERVERS = ./internal/integration/... ./examples/orm ./examples/shop
TESTED  = $(GO) list -e -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}'
PLAIN   = $(filter-out $(shell $(TESTED) $(SERVERS)),$(shell $(TESTED) ./cmd/yekbar ./internal/sim ./worker ./webhook ./broker/brokertest work))
STORES  = ^TestPgxStoreSuite\$$|^TestSQLStoreSuite\$$/modernc
KILLS   = ^TestProcesses\$$/_COMMIT|^TestProcesses\$$/at_once
BASIC   = -tags nomattn -run "$(STORES)|$(KILLS)|^TestSQLite" -skip "^TestSQLite/mattn|^TestProcesses//MariaDB" \
	$(addprefix ./internal/integration/,pgxstore sqlstore nats sim)

test: bin/services ## Run the tests without a server, the store suite and the kills, in five minutes (PACKAGES=./worker TESTFLAGS=-v)
ifdef PACKAGES
	bin/services run --only PostgreSQL,NATS $(COUNT) -- $(TEST) $(PACKAGES)
else
	@echo "Testing with SQLite, PostgreSQL and NATS. make test-servers tests the other databases and brokers."
	@bin/services run --only PostgreSQL,NATS $(COUNT) -- sh -c '$(TEST) $(PLAIN); plain=$$?; $(TEST) $(BASIC) && exit $$plain'
endif

# The packages that mostly wait come first, so that the processors don't idle at the end.
test-servers: export YEKBAR_TEST_VERSIONS ?= newest
test-servers: bin/services ## Run the short tests on the other databases and brokers, in their newest versions (PACKAGES=./internal/integration/kafka)
	bin/services run $(COUNT) -- $(TEST) $(or $(PACKAGES),-skip "$(STORES)" $(addprefix ./internal/integration/,sqlbroker sqs) $(SERVERS))

# With more than one processor, timers in virtual time can crash the race detector (golang/go#78156). It finds races
# with one, too.
RACE = $(GO) test -race -cpu 1

# The race detector needs every dependency compiled a second time. The root module has none. Of the tests with
# seeds, it runs only the first. The slowest packages come first.
test-race: ## Run the short tests of the root module with the race detector (PACKAGES=./worker)
	$(RACE) -skip '/seed_[1-9]' $(SHORT) $(or $(PACKAGES),./worker ./outbox ./...)

# The folders of PART: its package, and the folder of its tests with real servers.
LONG = $(patsubst %,./%/...,$(wildcard $(PART) internal/$(PART) store/$(PART) broker/$(PART)broker internal/integration/$(PART) $(if $(filter program,$(PART)),cmd/yekbar)))

test-long: export YEKBAR_TEST_VERSIONS ?= oldest
test-long: bin/services ## Run all tests, or those of one part (PART=kafka), on the oldest servers, with the race detector; all of them take hours
	$(if $(PART),$(if $(LONG),,$(error there is no part $(PART); use the name of a folder in internal/integration, or worker, outbox, webhook)))
	bin/services run -- $(RACE) -parallel $(TEST_PARALLEL) -timeout 60m $(TESTFLAGS) $(if $(PART),$(LONG),work)

SEEDS ?= 5000
FIRST ?= 1
SIM    = bin/sim/test -test.v -test.run 'Simulation$$' -test.timeout 0 -without '$(WITHOUT)' $$exact

# Each core gets a process with its share of the seeds, because a run uses one core.
sim: ## Run the simulation (SEEDS=50000 FIRST=1 STORE=sqlite WITHOUT=stuck), or repeat one seed (SEED=43 SHOW=m2)
	@exact=-exact; overlay=$$($(GO) run ./internal/sim/exact "$$($(GO) env GOROOT)" bin/sim) || $(if $(SEED),exit,exact=); \
	$(GO) test -c -o bin/sim/test -overlay="$$overlay" ./internal/$(if $(filter sqlite,$(STORE)),integration/)sim || exit; \
	if [ -n "$(SEED)" ]; then $(SIM) -seed '$(SEED)' -seeds 1 -show '$(SHOW)'; exit; fi; \
	cores=$$(getconf _NPROCESSORS_ONLN); share=$$(( ($(SEEDS) + cores - 1) / cores )); pids=; status=0; \
	for first in $$(seq $(FIRST) $$share $$(( $(FIRST) + $(SEEDS) - 1 ))); do $(SIM) -seed $$first -seeds $$share & pids="$$pids $$!"; done; \
	trap 'kill $$pids' INT TERM; for pid in $$pids; do wait $$pid || status=1; done; exit $$status

bench: bin/services ## Measure what a claim costs, beside pgbench, with durable commits (BENCHFLAGS=--help)
	YEKBAR_SERVICES_FSYNC=1 bin/services run --only PostgreSQL -- sh -ec 'YEKBAR_DATABASE="$$YEKBAR_TEST_POSTGRES" $(GO) run ./cmd/yekbar bench $(BENCHFLAGS)'

# It has no timeout, because -rounds and -scale decide how long it takes.
bench-brokers: ## Measure how many messages a second go from each broker into PostgreSQL (BENCHFLAGS="-brokers nats,kafka -rounds 5 -scale 0.5")
	$(GO) test -run '^$$' -bench EndToEnd -benchtime 1x -timeout 0 ./internal/integration/endtoend $(BENCHFLAGS)

# Only PostgreSQL gets durable commits. NATS keeps its default, because publishing is not measured.
bench-peers: ## Compare with other libraries and hand-written code (BENCHFLAGS=--help)
bench-pairs: ## Run ten rounds of bench-peers, and print the medians of rate and processor time (BENCHFLAGS="--only hand-written,yekbar")
bench-pairs: PAIRS = --rounds 10 --clients 8 --steady 0
bench-peers bench-pairs: bin/services
	YEKBAR_SERVICES_FSYNC=1 bin/services run --only PostgreSQL -- env -u YEKBAR_SERVICES_FSYNC \
		bin/services run --only NATS -- $(GO) run ./bench/peers $(PAIRS) $(BENCHFLAGS)

services: bin/services ## Keep the servers running until Ctrl-C, and print their URLs
	bin/services run

example: bin/services ## Run examples/consumer with a PostgreSQL and a NATS server of its own, until Ctrl-C
	$(GO) build -o bin/consumer ./examples/consumer
	bin/services run --only PostgreSQL,NATS -- sh -c 'DATABASE_URL="$$YEKBAR_TEST_POSTGRES" NATS_URL="$$YEKBAR_TEST_NATS" exec bin/consumer'

shop: bin/services ## Run examples/shop with its servers and a stub of a payment provider, until Ctrl-C
	$(GO) build -o bin/ ./examples/shop/...
	bin/services run --only PostgreSQL,NATS -- sh -c 'bin/paystub & trap "kill $$! 2>/dev/null" EXIT; trap : INT TERM; \
		DATABASE_URL="$$YEKBAR_TEST_POSTGRES" NATS_URL="$$YEKBAR_TEST_NATS" PAYMENTS_URL=http://127.0.0.1:8082/charges \
		LISTEN=127.0.0.1:8080 ADMIN_LISTEN=127.0.0.1:8081 bin/shop'

package: ## Build the program for all systems, and Debian packages, into dist/ (TARGETS=linux/amd64 VERSION=1.2.3)
	GO=$(GO) sh packaging/build.sh

lint: lint-format lint-vet lint-golangci lint-errortext lint-modules lint-api ## Check format, linters, modules and the API

lint-format:
	@unformatted=$$(gofmt -l .); test -z "$$unformatted" || { echo "not formatted (make fmt):"; echo "$$unformatted"; exit 1; }

lint-vet:
	$(GO) vet work

# With GOGC=300 it needs more memory and less time.
lint-golangci: $(GOLANGCI_LINT)
	@set -e; for m in $(MODULES); do echo "golangci-lint: $$m"; (cd $$m && GOGC=300 $(GOLANGCI_LINT) run ./...); done

$(GOLANGCI_LINT):
	@mkdir -p $(@D)
	GOWORK=off GOBIN=$(@D)/new $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(GOLANGCI_LINT_VERSION)
	@mv $(@D)/new/golangci-lint $@ && rmdir $(@D)/new

# Code must not judge an error by its text, because servers translate their messages.
lint-errortext:
	@! grep -rnE --include='*.go' --exclude='*_test.go' \
		'strings\.(Contains|HasPrefix|HasSuffix|EqualFold)\(err\.Error\(\)|err\.Error\(\) *[=!]=' . \
		|| { echo "these lines judge an error by its text; use errors.Is, errors.As or the server's error code"; exit 1; }

# The modules require one another at commits that may exist only in this clone. So go must fetch them from this clone,
# not from GitHub. It fetches from bin/yekbar.git, a bare repository that shares this clone's objects. Its branch main
# is HEAD: go needs a branch, and a clone made by CI may have none.
FROM_CLONE = GOWORK=off GOPRIVATE=github.com/yekbar-go GIT_CONFIG_COUNT=1 \
	GIT_CONFIG_KEY_0='url.$(CURDIR)/bin/yekbar.git.insteadOf' GIT_CONFIG_VALUE_0=https://github.com/yekbar-go/yekbar

lint-modules pin: bin/yekbar.git
bin/yekbar.git:
	@git init --quiet --bare $@
	@git rev-parse --path-format=absolute --git-path objects >$@/objects/info/alternates
	@git -C $@ update-ref refs/heads/main $$(git rev-parse HEAD)

# Each module must build alone, with the commits of the others that its go.mod requires. The root module may use only
# the standard library.
lint-modules:
	@! grep -n '^require' go.mod || { echo "the root module may use only the standard library; remove these requirements from go.mod"; exit 1; }
	@set -e; for m in $(MODULES); do echo "module: $$m"; (cd $$m && $(FROM_CLONE) $(GO) build ./... && $(FROM_CLONE) $(GO) mod tidy -diff) \
		|| { echo "$$m does not build alone; if it uses something new in a library, commit that and run make pin"; exit 1; }; done
	@$(GO) mod download && git diff --exit-code go.work.sum || { echo "go.work.sum has changed; commit it"; exit 1; }

pin: ## Make all modules require the libraries at HEAD, and commit that; users get the required commits
	@$(FROM_CLONE) sh internal/integration/cmd/pin/pin.sh commit

# lint-pinned names the libraries that have changed since the commit that users get. It never fails, and runs last, so
# that its output is easy to see.
lint: lint-pinned
lint-pinned:
	@sh internal/integration/cmd/pin/pin.sh check

# The exported API must stay compatible with the release. The first command tests the check itself: it must find
# changes that break users' programs.
APIDIFF_VERSION := v0.0.0-20261211212107-2c960c75c82f
APIDIFF         := $(CURDIR)/bin/apidiff-$(APIDIFF_VERSION)

.PHONY: lint-api
lint-api: $(APIDIFF)
	YEKBAR_APIDIFF=$(APIDIFF) $(GO) test ./internal/integration/cmd/apicheck
	$(GO) run ./internal/integration/cmd/apicheck -apidiff $(APIDIFF) -cache $(CURDIR)/bin
	$(GO) test -run Released ./cmd/yekbar # flags, URL options, exit statuses

$(APIDIFF):
	@mkdir -p $(@D)
	GOWORK=off GOBIN=$(@D)/new-apidiff $(GO) install golang.org/x/exp/cmd/apidiff@$(APIDIFF_VERSION)
	@mv $(@D)/new-apidiff/apidiff $@ && rmdir $(@D)/new-apidiff

fmt: ## Format every Go file
	gofmt -w .

# go test runs only one fuzz test at a time, so each one gets its own call.
fuzz: bin/services ## Run every fuzz test for a short time (FUZZTIME=10s each)
	bin/services run -- sh -ec 'for m in $(MODULES); do (cd $$m && for p in $$($(GO) list ./...); do \
		for f in $$($(GO) test -run "^$$" -list "^Fuzz" $$p | grep "^Fuzz" || true); do \
		echo "$$p $$f"; $(GO) test -run "^$$" -fuzz "^$$f$$" -fuzztime $(FUZZTIME) $$p; done; done); done'

clean: bin/services ## Remove the servers' data and the built tools
	bin/services clean
	rm -rf bin dist
