# Sluice. `make` builds release; `make help` lists the targets.
#
# BUILD=release|debug|asan|tsan|fuzz picks the flags; everything made goes to build/$(BUILD).
# WERROR=1 makes warnings errors, as CI does. DEBUG=1 gives the release build debug information, as packages have.
# SYSROOT and ARCH: for another machine than this (deploy/cross.sh), into build/$(BUILD)-$(ARCH).

BUILD ?= release
SYSROOT ?=
OUT   := build/$(BUILD)$(if $(SYSROOT),-$(ARCH))
GEN   := $(OUT)/gen

# A newer compiler has new warnings, and they must not stop a user's build.
STRICT  := $(if $(WERROR),-Werror)
# The code needs GCC 16 or clang 22 (deploy/libraries.sh). Debian 12 and 13 have only the second.
CLANG   := $(if $(shell command -v clang-22),clang-22,clang)
HAS_GCC := $(shell [ "$$(gcc -dumpversion 2>/dev/null | cut -d. -f1)" -ge 16 ] 2>/dev/null && echo 1)
CC      := $(if $(and $(HAS_GCC),$(filter-out fuzz,$(BUILD))),gcc,$(CLANG))
IS_CLANG := $(findstring clang,$(CC))
CXX     := $(if $(IS_CLANG),$(CLANG:clang%=clang++%),g++)
CSTD    := -std=gnu23
# Without this, GCC lets `{ 0 }` clear only a union's first member, and leaves padding as it is. Structs with both are
# stored and sent. clang clears them by itself.
ZEROED  := $(if $(IS_CLANG),,-fzero-init-padding-bits=all)
WARN    := -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wpointer-arith \
           -Wvla -Wformat=2 -Wundef -Wno-unused-parameter $(STRICT)
ARCH    := $(shell uname -m)
ifeq ($(ARCH),x86_64)
MARCH   := -march=x86-64-v2
else
MARCH   := -march=armv8-a+crc
endif
HARDEN  := -fstack-protector-strong -fPIE $(ZEROED) $(if $(SYSROOT),--sysroot=$(SYSROOT))
CFLAGS_release := -O2 $(if $(DEBUG),-g) -D_FORTIFY_SOURCE=2
CFLAGS_debug   := -O0 -g3
# -g1 has functions and lines, which is all that a report needs, and compiles in three quarters of the time.
# -Og compiles in half the time of -O1. With it, gcc knows too little for two of its warnings.
CFLAGS_asan    := -Og -g1 -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=all \
                  -Wno-format-truncation -Wno-maybe-uninitialized
# TSan does not model fences; what wake.h orders with one is atomic anyway.
CFLAGS_tsan    := -O1 -g1 -fno-omit-frame-pointer -fsanitize=thread -Wno-tsan
FUZZ_OPTIMISE  ?= -O1
CFLAGS_fuzz    := $(FUZZ_OPTIMISE) -g1 -fno-omit-frame-pointer -fsanitize=address,undefined,fuzzer-no-link -fno-sanitize-recover=all
# gold links the many unit tests and programs with sanitizers in about half of the time.
GOLD           := $(if $(shell command -v ld.gold),-fuse-ld=gold)
LDFLAGS_asan   := -fsanitize=address,undefined $(GOLD)
LDFLAGS_tsan   := -fsanitize=thread $(GOLD)
LDFLAGS_fuzz   := -fsanitize=address,undefined $(GOLD)
ifdef IS_CLANG
WARN    += -Wno-gnu-alignof-expression -Wno-gnu-variable-sized-type-not-at-end
endif
ifeq ($(CFLAGS_$(BUILD)),)
$(error BUILD=$(BUILD) is not one of release, debug, asan, tsan, fuzz)
endif

# --- where the libraries are ----------------------------------------------------------------------
PKG_CONFIG ?= pkg-config
LINKED := liburing libuv yaml-0.1 jansson libsodium openssl libxxhash libxdp libbpf zlib raft libzstd expat libsystemd
# These are loaded on demand (userspace/common/net/library.h), so the build needs only their headers.
LOADED := libcurl libnats rdkafka libarchive
# Asks about each package alone, because pkg-config prints nothing at all if one of several is missing.
pkg     = $(foreach p,$2,$(shell $(PKG_CONFIG) --silence-errors $1 $p))
# nanopb has no file for pkg-config. Its headers have a folder of their own since version 0.4.9.
NANOPB_INCLUDE ?= $(firstword $(wildcard $(addprefix $(SYSROOT),/usr/local/include/nanopb /usr/include/nanopb)))
NANOPB_PLUGIN  ?= $(firstword $(wildcard /usr/bin/protoc-gen-nanopb) $(shell command -v protoc-gen-nanopb))
# Where llhttp is not a library, as on Debian 12, the package node-llhttp has its C source.
LLHTTP_LIBS := $(call pkg,--libs,libllhttp)
LLHTTP_CFLAGS := $(if $(LLHTTP_LIBS),$(call pkg,--cflags,libllhttp),-isystem /usr/share/include/llhttp)
PKG_CFLAGS := $(sort $(call pkg,--cflags-only-I,$(LINKED) $(LOADED) libnghttp2 cmocka)) \
              $(LLHTTP_CFLAGS) $(addprefix -isystem ,$(NANOPB_INCLUDE))
# A program gets only the libraries that it uses, because loading them is most of a short command's time.
PKG_LIBS   := -Wl,--push-state,--as-needed $(call pkg,--libs,$(LINKED) libnghttp2) $(LLHTTP_LIBS) -Wl,--pop-state

# Each group of userspace/ is a root for includes, so no two groups may have a folder of the same name.
ROOTS    := . userspace $(addprefix userspace/,common core services programs)
CPPFLAGS := -D_GNU_SOURCE $(ROOTS:%=-I%) -isystem $(GEN) $(PKG_CFLAGS)
CFLAGS   := $(CSTD) $(WARN) $(MARCH) $(HARDEN) $(CFLAGS_$(BUILD)) -MD -MP
LDFLAGS  := -pie -Wl,-z,relro,-z,now $(LDFLAGS_$(BUILD)) $(if $(SYSROOT),--sysroot=$(SYSROOT))
LDLIBS    = -lprotobuf-nanopb $(PKG_LIBS) -lm -lpthread

# The programs for the kernel: the same for every BUILD. x86 headers ask for the machine's name.
BPF_CC     := $(CLANG)
BPF_CFLAGS := $(CSTD) -O2 -g -Wall -Wextra $(STRICT) -Wno-unused-parameter -target bpf -mcpu=v3 -D__$(ARCH)__ \
              -I$(SYSROOT)/usr/include/$(ARCH)-linux-gnu
# Ubuntu's bpftool in PATH works only with the running kernel's package, but that of any kernel will do here.
BPFTOOL    := $(or $(lastword $(wildcard /usr/lib/linux-tools/*/bpftool)), \
                $(shell PATH="$$PATH:/usr/sbin:/sbin" command -v bpftool),bpftool)

# --- what is built from what --------------------------------------------------------------------
PROTO     := $(wildcard proto/sluice/v1/*.proto)
PROTO_C   := $(PROTO:proto/sluice/v1/%=$(GEN)/proto/%)
GEN_C     := $(PROTO_C:.proto=.pb.c) $(GEN)/proto/otlp/trace.pb.c
GEN_H     := $(GEN_C:.c=.h)
BPF       := $(wildcard bpf/*.bpf.c tests/lib/*.bpf.c)
SKEL_H    := $(BPF:%.bpf.c=$(GEN)/%.skel.h)
MAINS     := userspace/programs/daemon/main.c userspace/programs/cli/main.c
LIB_SRC   := $(filter-out $(MAINS),$(sort $(shell find userspace cluster -name '*.c')))
LLHTTP    := $(if $(LLHTTP_LIBS),,$(patsubst %,$(OUT)/llhttp/%.o,llhttp api http))
LIB_OBJ   := $(LIB_SRC:%.c=$(OUT)/%.o) $(GEN_C:%.c=%.o) $(LLHTTP)
CORE      := $(OUT)/core.a

.PHONY: all help deps test try demo fuzz test-web test-ecosystem clients test-clients bench-clients bench-questions sim sim-mutants instructions instructions-update bench bench-page bench-release bench-peers check-full check-netns deb wheel cross docs tidy lint clean
.DELETE_ON_ERROR:
.SECONDARY:

all: $(OUT)/sluiced $(OUT)/sluice $(OUT)/sluice-runner $(OUT)/libsluice.a $(PROTO_C) ## build sluiced, sluice and libsluice (BUILD=release|debug|asan|tsan)

help: ## list the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 14

deps: ## install the packages that the build, the tests and the static checks need
	@deploy/deps.sh

# The engine's older releases lose acknowledged entries, and later ones have other rules for who frees
# memory. What keeps this number and has other rules is found at each start (cluster/raft/engine.c).
RAFT := 0.22.1
NEEDS = CC='$(CC) $(PKG_CFLAGS) $(if $(SYSROOT),--sysroot=$(SYSROOT))' PKG_CONFIG='$(PKG_CONFIG)' deploy/libraries.sh \
        $(patsubst raft,raft=$(RAFT),$(LINKED)) $(LOADED) libnghttp2 header:nanopb:pb.h header:llhttp:llhttp.h \
        header:wslay:wslay/wslay.h $(addprefix program:,protoc $(or $(NANOPB_PLUGIN),protoc-gen-nanopb) $(BPFTOOL)) \
        compiler:$(BPF_CC)

libraries: ## list the libraries and tools that the build needs, and what is found of them
	@$(NEEDS)

# Everything that is compiled waits for this, in every run, as a package may have been replaced since the last.
.PHONY: libraries libraries-found
libraries-found:
	@$(NEEDS) >/dev/null

# Every object depends on this file, which is rewritten when the flags differ from those of the last build. -Werror
# changes no object, so it does not count.
FLAGS := $(filter-out -Werror,$(CC) $(CPPFLAGS) $(CFLAGS) $(LDFLAGS) $(BPF_CC) $(BPF_CFLAGS))
ifneq ($(FLAGS),$(file <$(OUT)/flags))
.PHONY: $(OUT)/flags
endif
$(OUT)/flags:
	@mkdir -p $(@D)
	@printf %s '$(subst ','\'',$(FLAGS))' >$@

# C includes "proto/NAME.pb.h", so nanopb reads copies under that name, without the options for other languages.
# They are installed, too, for programs that import "proto/NAME.proto".
$(PROTO_C): $(GEN)/proto/%: proto/sluice/v1/%
	@mkdir -p $(@D)
	@sed -e '/^option go_package/,/^$$/d' -e 's|^import "sluice/v1/|import "proto/|' $< >$@

$(GEN)/proto/otlp/trace.proto: proto/otlp/trace.proto
	@install -D -m644 $< $@

# nanopb 0.4.9 announces that it makes Receipt.stored a callback, although wire.options asks for just that.
$(GEN)/%.pb.c $(GEN)/%.pb.h &: $(GEN)/%.proto %.options | $(PROTO_C) libraries-found
	@said=$$(protoc --plugin=protoc-gen-nanopb=$(NANOPB_PLUGIN) -I$(GEN) --nanopb_out="-q -f$*.options:$(GEN)" $< 2>&1); \
	  code=$$?; printf %s "$$said" | grep -v '^Breaking circular dependency at message sluice_v1_Receipt ' >&2; exit $$code

$(GEN)/%.o: $(GEN)/%.c $(GEN_H) $(OUT)/flags
	@$(CC) $(CPPFLAGS) $(filter-out -Werror,$(CFLAGS)) -c -o $@ $<

$(OUT)/%.bpf.o: %.bpf.c $(OUT)/flags | libraries-found
	@mkdir -p $(@D)
	@echo "  BPF $<"
	@$(BPF_CC) $(BPF_CFLAGS) -MD -MP -c -o $@ $<

$(GEN)/%.skel.h: $(OUT)/%.bpf.o
	@mkdir -p $(@D)
	@$(BPFTOOL) gen skeleton $< name $(*F) >$@

# The generated headers have to exist first. The compiler notes which of them an object depends on.
$(OUT)/%.o: %.c $(OUT)/flags | $(GEN_H) $(SKEL_H) libraries-found
	@mkdir -p $(@D)
	@echo "  CC $<"
	@$(CC) $(CPPFLAGS) $(CFLAGS) -c -o $@ $<

$(OUT)/llhttp/%.o: /usr/share/llhttp/%.c $(OUT)/flags | libraries-found
	@mkdir -p $(@D)
	@$(CC) $(LLHTTP_CFLAGS) -DLLHTTP_STRICT_MODE=1 $(filter-out $(WARN),$(CFLAGS)) -c -o $@ $<

$(OUT)/userspace/services/serve/http/openapi.o: userspace/services/serve/http/openapi.json
$(OUT)/userspace/services/query/bars/conditions.o: $(wildcard userspace/services/query/bars/*.yaml)
FORMATS := $(sort $(wildcard userspace/common/import/formats/*.yaml))
$(OUT)/userspace/common/import/mapping/mapping_set.o: $(FORMATS) userspace/common/import/formats
$(OUT)/userspace/common/import/mapping/mapping_set.o: private CPPFLAGS += \
    -DFORMATS='$(foreach name,$(basename $(notdir $(FORMATS))),READY($(name)))'
EXCHANGES := $(sort $(wildcard userspace/programs/collect/exchanges/*.yaml))
$(OUT)/userspace/programs/collect/exchange/exchange_file.o: $(EXCHANGES) userspace/programs/collect/exchanges
$(OUT)/userspace/programs/collect/exchange/exchange_file.o: private CPPFLAGS += \
    -DEXCHANGES='$(foreach name,$(basename $(notdir $(EXCHANGES))),READY($(name)))'
$(OUT)/userspace/programs/cli/deploy/deploy_template.o: $(wildcard userspace/programs/cli/deploy/templates/*) \
  deploy/prometheus/sluice.rules.yml deploy/container/seccomp.json deploy/systemd/xdp.conf
$(OUT)/userspace/services/serve/http/page.o: $(wildcard $(addprefix userspace/services/serve/http/page/,*.* */*))

$(CORE): $(LIB_OBJ)
	@rm -f $@
	@ar rcs $@ $^

$(OUT)/sluiced: $(OUT)/userspace/programs/daemon/main.o $(CORE)
	@echo "  LD $@"
	@$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

$(OUT)/sluice: $(OUT)/userspace/programs/cli/main.o $(CORE)
	@echo "  LD $@"
	@$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

$(OUT)/sluice-runner:
	@mkdir -p $(@D)
	@ln -sfr userspace/programs/runner/sluice_runner.py $@

# What a producer links with: the client, and of the rest only frames and TLS.
LIBSLUICE := $(patsubst %.c,$(OUT)/%.o,$(wildcard userspace/client/*.c) $(addprefix userspace/common/,net/frame.c net/token_file.c base/protobuf/wire.c \
               base/protobuf/call_rows.c base/utf8.c $(addprefix net/tls/,tls.c tls_context.c tls_files.c certificate.c) base/watch.c)) \
             $(GEN)/proto/event.pb.o $(GEN)/proto/wire.pb.o
$(OUT)/libsluice.a: $(LIBSLUICE)
	@rm -f $@
	@ar rcs $@ $^

# What the demo sends besides, where it has XDP.
$(OUT)/flood: $(OUT)/deploy/demo/flood.o
	@echo "  LD $@"
	@$(CC) $(LDFLAGS) -o $@ $^

include tests/link.mk deploy/install.mk

# --- commands -------------------------------------------------------------------------------------
test: ## install what is missing, build, and run the fixed list of tests
	@deploy/deps.sh test
	@tests/run.sh quick

check-full: ## the tests with every sanitizer, long campaigns, all planted bugs and fuzzing; resumes; SLICE_SECONDS=n runs a part
	@deploy/deps.sh
	@tests/run.sh full $(if $(SLICE_SECONDS),--seconds $(SLICE_SECONDS))

check-netns: ## three, four and six daemons in network namespaces, with every fault, under load (<= 10 minutes, root)
	@deploy/deps.sh test
	@tests/run.sh netns

test-web: ## install a browser, tools from npm, and MinIO (needs micromamba); lint the web page, check its types, and test it
	@deploy/deps.sh web
	@$(MAKE) -s -j$$(nproc) BUILD=release all
	@cd tests/web && npm ci --silent --no-audit --no-fund
	@tests/web/check.sh
	@set -e; for file in tests/web/test_*.js; do SLUICE_BIN=build/release node $$file; done

test-ecosystem: ## install programs from conda-forge (needs micromamba) and npm, and test Sluice with them; TESTS names files
	@deploy/deps.sh ecosystem
	@$(MAKE) -s -j$$(nproc) BUILD=release all
	@SLUICE_BIN=build/release /usr/bin/python3 -B -m pytest -q $(or $(TESTS),tests/ecosystem)

test-kubernetes: ## install Kubernetes from conda-forge (needs micromamba and root), and run its guide there; STEPS names steps
	@deploy/deps.sh kubernetes
	@$(MAKE) -s -j$$(nproc) BUILD=release all
	@tests/kubernetes/run.sh $(STEPS)

test-clients: clients ## check the client packages, and test all four clients against real nodes; TESTS names files
	@deploy/deps.sh postgresql
	@$(MAKE) -s -j$$(nproc) BUILD=release all
	@userspace/typescript/check.sh
	@userspace/java/check.sh
	@SLUICE_BIN=build/release /usr/bin/python3 -B -m pytest -q $(or $(TESTS),tests/clients)

try: ## install what is missing, build, and leave a node running with sample data
	@deploy/deps.sh build
	@deploy/demo/build.sh $(MAKE) -s -j$$(nproc) BUILD=release all
	@deploy/try.sh build/release

demo: ## install what is missing, build, and show six nodes that lose a region (exit 0 only if every check passes)
	@deploy/deps.sh build
	@deploy/demo/build.sh $(MAKE) -s -j$$(nproc) BUILD=release all build/release/flood
	@deploy/demo/demo.sh build/release

FUZZ_SECONDS ?= 20
fuzz: ## run every fuzz target for FUZZ_SECONDS (default 20) from its corpus; FUZZ_SEED=n fixes the seed
	@deploy/deps.sh lint
	@$(MAKE) -s -j$$(nproc) BUILD=fuzz fuzzers build/fuzz/sim
	@build/fuzz/sim $(if $(FUZZ_SEED),-s $(FUZZ_SEED)) -n 4 -j $$(nproc) # clang sees what gcc does not: an object less aligned than its type
	@tests/fuzz/run.sh build/fuzz/fuzz $(FUZZ_SECONDS) $(FUZZ_SEED)

SEEDS ?= 200
sim: $(OUT)/sim ## SEEDS=n new runs of a simulated cluster
	@GLIBC_TUNABLES=glibc.malloc.hugetlb=1 $(OUT)/sim -n $(SEEDS) -j $$(nproc)

sim-mutants: ## plant bugs in the cluster and see the simulator find them
	@tests/sim/mutants.sh

instructions: $(COUNTER) ## count the instructions of an event on the hot paths; fail at 3 % above or below tests/instructions/counts.txt
	@SLUICE_BIN=$(OUT) tests/instructions/check.sh || [ $$? = 77 ]

instructions-update: $(COUNTER) ## write these counts anew
	@SLUICE_BIN=$(OUT) tests/instructions/check.sh --write

bench: ## measure: lines of "bench NAME VALUE UNIT"
	@deploy/deps.sh test
	@$(MAKE) -s -j$$(nproc) BUILD=release all benches build/release/wan
	@tests/bench/run.sh build/release

RELEASE ?= $(lastword $(file <tests/released/releases.txt))
bench-page: clients ## measure for docs/reference/performance.md and the README, and write them (as root; PARTS renews some)
	@deploy/deps.sh test
	-@tests/bench/fetch_nats.sh
	@$(MAKE) -s -j$$(nproc) BUILD=release all benches peers build/release/wan build/commit-$(RELEASE)/build/release/sluiced
	@SLUICE_BENCH_RELEASE=build/commit-$(RELEASE)/build/release tests/bench/report.py --run $(PARTS)

build/commit-%/build/release/sluiced:
	@rm -rf build/commit-$* && mkdir -p build/commit-$*
	@git archive -o build/commit-$*.tar $* && tar -xf build/commit-$*.tar -C build/commit-$* && rm build/commit-$*.tar
	@$(MAKE) -s -j$$(nproc) -C build/commit-$* BUILD=release WERROR= all >/dev/null

bench-release: build/commit-$(RELEASE)/build/release/sluiced ## measure this build and the commit RELEASE (default: the last release) in pairs
	@$(MAKE) -s -j$$(nproc) BUILD=release all build/release/bench/bench_release
	@build/release/bench/bench_release $(<D) build/release
	@SLUICE_BIN=build/release /usr/bin/python3 -B tests/bench/background.py $(<D)

bench-clients: clients ## measure the acknowledged events per second of each client, relative to libsluice
	@deploy/deps.sh test
	@$(MAKE) -s -j$$(nproc) BUILD=release all
	@SLUICE_BIN=build/release tests/bench/clients.py

bench-questions: ## install DuckDB and Polars (needs micromamba and npm), and time queries beside them; OPTIONS are for questions.py
	@deploy/deps.sh ecosystem
	@$(MAKE) -s -j$$(nproc) BUILD=release all
	@PYTHONPATH=tests/ecosystem:tests/e2e/rigs /usr/bin/python3 -B -c 'import programs; programs.python(); programs.duckdb()'
	@SLUICE_BIN=build/release /usr/bin/python3 -B tests/bench/questions.py $(OPTIONS)

bench-peers: ## install databases, NATS, etcd and Valkey (needs micromamba), and measure them beside Sluice
	@deploy/deps.sh peers
	-@tests/bench/fetch_nats.sh
	@[ -d build/valkey ] || ! command -v micromamba >/dev/null || \
	  micromamba create -y -q -p $(CURDIR)/build/valkey --override-channels -c conda-forge valkey-server=9.1
	@$(MAKE) -s -j$$(nproc) BUILD=release all peers databases build/release/bench/bench_query
	@tests/bench/databases.sh build/release
	@SLUICE_BIN=build/release /usr/bin/python3 -B tests/bench/files.py peers
	@SLUICE_BIN=build/release /usr/bin/python3 -B tests/bench/files.py load
	@tests/bench/http_peers.sh build/release
	@tests/bench/peers.sh build/release

deb: ## build Debian packages into build/deb, checked by lintian
	@deploy/deps.sh deb
	@deploy/debian/make.sh

wheel: ## build the Python package into build/wheel
	@/usr/bin/python3 -B userspace/python/backend.py build/wheel

clients: ## install npm and a JDK, and build the packages for TypeScript and Java into build/clients
	@deploy/deps.sh clients
	@userspace/typescript/build.sh build/clients
	@userspace/java/build.sh build/clients

cross: ## build for arm64, and run that in an emulator
	@deploy/cross.sh

docs: $(OUT)/sluice $(OUT)/sluiced ## update the generated reference in docs/
	@deploy/docs/reference.py $(OUT)

.PHONY: docs-site
docs-site: ## install MkDocs, and build the manual as a searchable site in build/site
	@deploy/deps.sh site
	@/usr/bin/python3 -B deploy/docs/build_site.py build/site

# Takes the commands from a dry run, so that they are those of the build. Examples include sluice.h by its name alone.
.PHONY: compile_commands.json
compile_commands.json: $(GEN_H) $(SKEL_H) ## write the compiler's commands and the generated headers, for an editor with clangd
	@$(MAKE) -nB $(patsubst %.c,$(OUT)/%.o,$(shell find bpf cluster deploy tests userspace -name '*.c' ! -path '*/node_modules/*')) | \
	  awk -v dir='$(CURDIR)' '/ -c -o / { gsub(/[\\"]/, "\\\\&"); printf "%s\n{\"directory\": \"%s\", \"file\": \"%s\", ", n++ ? "," : "[", dir, $$NF; \
	    printf "\"command\": \"%s -idirafter userspace/client\"}", $$0 } END { print "\n]" }' >$@

tidy: ## check style, layout and dependency direction
	@tests/lint/tidy.sh

lint: ## check C, shell, Python and JavaScript with cppcheck, shellcheck, flake8, mypy and eslint
	@tests/lint/lint.sh

clean: ## remove everything that was built
	rm -rf build

-include $(shell find $(OUT) -name '*.d' 2>/dev/null)
