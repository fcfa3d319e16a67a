# link.mk - how the programs of the tests and benchmarks are linked. The Makefile includes it.

TESTLIB_O := $(patsubst %.c,$(OUT)/%.o,$(filter-out $(BPF),$(wildcard tests/lib/*.c)))
TESTLIB   := $(OUT)/tests.a
UNIT_SRC  := $(wildcard tests/unit/*/test_*.c)
UNIT      := $(addprefix $(OUT)/unit/,$(basename $(notdir $(UNIT_SRC))))
FUZZ      := $(patsubst tests/fuzz/%.c,$(OUT)/fuzz/%,$(wildcard tests/fuzz/fuzz_*.c))
BENCH     := $(patsubst tests/bench/%.c,$(OUT)/bench/%,$(wildcard tests/bench/bench_*.c))

# An archive, so that a test is linked only with the helpers that it uses.
$(TESTLIB): $(TESTLIB_O)
	@rm -f $@
	@ar rcs $@ $^

# The line between two regions, for the tests in namespaces.
$(OUT)/wan: $(OUT)/tests/netns/wan.o
	@echo "  LD $@"
	@$(CC) $(LDFLAGS) -o $@ $^

# That it is enough, and that C++ takes its header, also that of users with an older compiler.
UNIT += $(OUT)/unit/test_libsluice_cxx
$(OUT)/unit/test_libsluice_cxx: tests/unit/client/test_libsluice_cxx.cc $(OUT)/libsluice.a
	@mkdir -p $(@D)
	@$(CXX) -std=c++17 -Wall -Wextra $(STRICT) -Iuserspace -fsyntax-only $<
	@$(CXX) -std=c++23 -Wall -Wextra $(STRICT) -Iuserspace $(CFLAGS_$(BUILD)) $(LDFLAGS) -o $@ $^ -lprotobuf-nanopb -lssl -lcrypto -lpthread

# Programs as users of the last release wrote them, with the library of now. Its header comes first, in place of the frozen one.
$(OUT)/released/%: tests/released/%.c $(OUT)/libsluice.a
	@mkdir -p $(@D)
	@$(CC) -std=gnu17 -Wall -Wextra $(STRICT) -include userspace/client/sluice.h -Iuserspace/client $(CFLAGS_$(BUILD)) $(LDFLAGS) -fPIE -o $@ $^ -lprotobuf-nanopb -lssl -lcrypto -lpthread

# The made-up daemon has its log in memory, so it stands in for the query engine (tests/lib/fake_admin.c).
$(addprefix $(OUT)/,unit/test_admin_query unit/test_admin_remote unit/test_http_serve fuzz/fuzz_admin): \
  LDFLAGS += -Wl,--wrap=query_answer
$(OUT)/unit/test_admin_remote: LDFLAGS += -Wl,--wrap=getaddrinfo
$(OUT)/unit/test_query: LDFLAGS += -Wl,--wrap=sealed_walk_open,--wrap=sealed_read_record
$(OUT)/unit/test_file_pace: LDFLAGS += -Wl,--wrap=sync_file_range,--wrap=clock_gettime
$(OUT)/unit/test_trade_sieve: LDFLAGS += -Wl,--wrap=trade_search_run,--wrap=trade_search_lease
$(OUT)/unit/test_trail_days: LDFLAGS += -Wl,--wrap=tiers_hole_at
$(OUT)/unit/test_table_amend: LDFLAGS += -Wl,--wrap=amendments_of
$(OUT)/fuzz/fuzz_sections: LDFLAGS += -Wl,--wrap=sealed_section
$(OUT)/fuzz/fuzz_send: LDFLAGS += -Wl,--wrap=send_stop_begin,--wrap=send_stop_end
$(OUT)/fuzz/fuzz_websocket: LDFLAGS += $(foreach f,connect read read_ahead write,-Wl,--wrap=transfer_$f)

# A unit test spends its time in the product and in tests/lib, so its own code is not optimised. The tests of base/ and
# bpf/ are, because much of the code that they test is in headers.
$(patsubst %.c,build/release/%.o,$(filter-out tests/unit/base/% tests/unit/bpf/%,$(UNIT_SRC))): \
  private CFLAGS += -O0 -U_FORTIFY_SOURCE -Wno-format-truncation

# The programs are in one folder, wherever their sources are.
$(foreach c,$(UNIT_SRC),$(eval $(OUT)/unit/$(basename $(notdir $c)): $(OUT)/$(c:.c=.o)))
$(OUT)/unit/%: $(TESTLIB) $(CORE)
	@mkdir -p $(@D)
	@$(CC) $(LDFLAGS) $(if $(SYSROOT),,$(GOLD)) -o $@ $(filter %.o,$^) $(filter %.a,$^) $(LDLIBS) -lcmocka

SIM_OBJ := $(patsubst %.c,$(OUT)/%.o,$(wildcard tests/sim/*.c))
$(OUT)/sim $(OUT)/coverage/sim: private LDFLAGS += $(shell sed -n 's/^WRAP(\(.*\));/-Wl,--wrap=\1/p' tests/sim/*.c)
$(OUT)/sim: $(SIM_OBJ) $(TESTLIB) $(CORE)
	@echo "  LD $@"
	@$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS)

# The simulator with counters in the files COVERED (tests/sim/coverage.sh).
$(OUT)/coverage/%.o: %.c $(OUT)/%.o
	@mkdir -p $(@D)
	@$(CC) $(CPPFLAGS) $(filter-out -O2 -g -D_FORTIFY_SOURCE=2 -MD -MP,$(CFLAGS)) --coverage -c -o $@ $<
$(OUT)/coverage/sim: $(SIM_OBJ) $(COVERED:%.c=$(OUT)/coverage/%.o) $(TESTLIB) $(CORE)
	@$(CC) $(LDFLAGS) --coverage -o $@ $^ $(LDLIBS)

$(OUT)/bench/bench_rules $(OUT)/peers/nats: LDLIBS += -lnats
$(OUT)/bench/%: $(OUT)/tests/bench/%.o $(TESTLIB) $(CORE)
	@mkdir -p $(@D)
	@$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS) -lcmocka

# The programs of `make instructions`.
COUNTER := $(OUT)/instructions/count $(OUT)/instructions/make_log
$(OUT)/instructions/count: $(OUT)/tests/instructions/fake_ring.o
$(OUT)/instructions/count: LDFLAGS += $(shell sed -n 's/^WRAP.[a-z_]*, \([a-z0-9_]*\),.*/-Wl,--wrap=\1/p' tests/instructions/*.c)
$(OUT)/instructions/%: $(OUT)/tests/instructions/%.o $(TESTLIB) $(CORE)
	@mkdir -p $(@D)
	@$(CC) $(LDFLAGS) -o $@ $(filter %.o,$^) $(filter %.a,$^) $(LDLIBS) -lcmocka

# The load for programs of others, each by a client of its own.
# PEERS is the user's, for tests/bench/peers.sh: a name of its own.
PEER_LOADS := $(addprefix $(OUT)/peers/,sluice nats etcd valkey http)
$(OUT)/peers/%: $(OUT)/tests/bench/peers/%.o $(OUT)/tests/bench/peers/drive.o $(TESTLIB) $(CORE)
	@mkdir -p $(@D)
	@$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS) -lcmocka

# The same trades and questions for databases.
DATABASES := $(addprefix $(OUT)/databases/,sqlite postgres clickhouse)
$(OUT)/databases/sqlite: LDLIBS += -lsqlite3
$(OUT)/databases/postgres: LDLIBS += -lpq
$(OUT)/tests/bench/databases/postgres.o: CPPFLAGS += -isystem $(SYSROOT)/usr/include/postgresql
$(OUT)/databases/%: $(OUT)/tests/bench/databases/%.o $(TESTLIB) $(CORE)
	@mkdir -p $(@D)
	@$(CC) $(LDFLAGS) -o $@ $^ $(LDLIBS) -lcmocka

# A fuzz target is linked with libFuzzer in BUILD=fuzz and with a replaying main elsewhere.
$(OUT)/fuzz/fuzz_target_spec: LDLIBS += -lcurl
$(OUT)/fuzz/%: $(OUT)/tests/fuzz/%.o $(TESTLIB) $(CORE) $(if $(filter-out fuzz,$(BUILD)),$(OUT)/tests/fuzz/replay.o)
	@mkdir -p $(@D)
	@$(CC) $(LDFLAGS) $(if $(filter fuzz,$(BUILD)),-fsanitize=fuzzer) -o $@ $^ $(LDLIBS) -lcmocka

.PHONY: unit fuzzers benches peers databases
unit: $(UNIT)
fuzzers: $(FUZZ)
benches: $(BENCH)
peers: $(PEER_LOADS)
databases: $(DATABASES)
