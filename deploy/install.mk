# install.mk - `make install`, which the packages use, too. The Makefile includes it.

PREFIX  ?= /usr/local
BINDIR  ?= $(PREFIX)/bin
SBINDIR ?= $(PREFIX)/sbin
LIBDIR  ?= $(PREFIX)/lib
ZSHDIR  ?= $(PREFIX)/share/zsh/site-functions
UNITDIR ?= $(PREFIX)/lib/systemd/system
VERSION := $(shell sed -n 's/^\#define SLUICE_VERSION "\(.*\)"/\1/p' userspace/client/sluice.h)
RUNNER  := $(DESTDIR)$(PREFIX)/share/sluice/runner
DOC     := $(DESTDIR)$(PREFIX)/share/doc/sluice
# The manual links to these, so they are installed at the same paths beside it.
DOC_LINKED := deploy/config/sluiced.yaml $(wildcard deploy/examples/python/*.py) \
  proto/sluice/v1/event.proto proto/sluice/v1/wire.proto proto/corporate_action.proto \
  userspace/client/sluice.h $(wildcard deploy/examples/producers/*) \
  deploy/demo/consumer.py deploy/examples/kubernetes/producer.yaml tests/bench/report.py tests/released/make.py \
  $(addprefix userspace/typescript/src/,options.ts send/types.ts read/types.ts) \
  $(addprefix userspace/java/src/sluice/client/,ClientBuilder.java SluiceProducer.java SluiceConsumer.java) \
  $(wildcard deploy/examples/typescript/*.mts deploy/examples/java/*.java deploy/examples/c/*.c)
# The tables of sale conditions keep the place at which users' commands may name them.
CONDITIONS           := userspace/services/query/bars
CONDITIONS_INSTALLED := userspace/store/bars

.PHONY: install
install: all ## install under PREFIX (/usr/local) and /etc/sluice, or all of it under DESTDIR
	install -D -m755 $(OUT)/sluice $(DESTDIR)$(BINDIR)/sluice
	install -D -m755 $(OUT)/sluiced $(DESTDIR)$(SBINDIR)/sluiced
	install -D -m644 -t $(RUNNER) userspace/programs/runner/node_worker.js userspace/programs/runner/python_worker.py
	install -m755 userspace/programs/runner/sluice_runner.py $(RUNNER)
	ln -sfr $(RUNNER)/sluice_runner.py $(DESTDIR)$(BINDIR)/sluice-runner
	install -D -m644 $(OUT)/libsluice.a $(DESTDIR)$(LIBDIR)/libsluice.a
	install -D -m644 userspace/client/sluice.h $(DESTDIR)$(PREFIX)/include/sluice.h
	install -d $(DESTDIR)$(LIBDIR)/pkgconfig $(DESTDIR)$(UNITDIR) $(DESTDIR)$(PREFIX)/share/man/man1 $(DESTDIR)$(PREFIX)/share/man/man8
	sed -e 's|@PREFIX@|$(PREFIX)|; s|@LIBDIR@|$(LIBDIR)|; s|@VERSION@|$(VERSION)|' deploy/sluice.pc.in >$(DESTDIR)$(LIBDIR)/pkgconfig/sluice.pc
	install -D -m644 -t $(DESTDIR)$(PREFIX)/share/sluice/proto/proto $(PROTO_C)
	install -D -m644 -t $(DESTDIR)$(PREFIX)/share/sluice/proto/sluice/v1 $(PROTO)
	$(OUT)/sluice --man >$(DESTDIR)$(PREFIX)/share/man/man1/sluice.1
	for c in $$($(OUT)/sluice --complete '' | grep -v '^help$$'); do \
	  $(OUT)/sluice --man $$c >$(DESTDIR)$(PREFIX)/share/man/man1/sluice-$$c.1 || exit 1; done
	install -D -m644 deploy/completion/sluice.bash $(DESTDIR)$(PREFIX)/share/bash-completion/completions/sluice
	install -D -m644 deploy/completion/sluice.zsh $(DESTDIR)$(ZSHDIR)/_sluice
	install -m644 deploy/man/sluice-runner.1 $(DESTDIR)$(PREFIX)/share/man/man1/
	install -m644 deploy/man/sluiced.8 $(DESTDIR)$(PREFIX)/share/man/man8/
	sed -e 's|@SBINDIR@|$(SBINDIR)|' deploy/systemd/sluiced.service >$(DESTDIR)$(UNITDIR)/sluiced.service
	sed -e 's|@BINDIR@|$(BINDIR)|' deploy/systemd/sluice-collect.service >$(DESTDIR)$(UNITDIR)/sluice-collect.service
	install -D -m644 deploy/systemd/sysusers.conf $(DESTDIR)$(PREFIX)/lib/sysusers.d/sluice.conf
	install -D -m644 deploy/systemd/sysctl.conf $(DESTDIR)$(PREFIX)/lib/sysctl.d/30-sluice.conf
	install -D -m644 deploy/systemd/tmpfiles.conf $(DESTDIR)$(PREFIX)/lib/tmpfiles.d/sluice.conf
	install -D -m644 -t $(DOC) README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md STYLE.md LICENSE deploy/systemd/xdp.conf deploy/container/seccomp.json
	for d in $(sort $(dir $(wildcard docs/*.md docs/*/*.md docs/*/*/*.md))); do install -D -m644 -t $(DOC)/$$d $$d*.* || exit 1; done
	install -D -m644 -t $(DOC)/$(CONDITIONS_INSTALLED) $(CONDITIONS)/*.yaml
	sed -i 's|$(CONDITIONS)/|$(CONDITIONS_INSTALLED)/|' $(DOC)/docs/read/bars.md
	install -D -m644 -t $(DOC) deploy/config/multicast.yaml deploy/config/prod.yaml
	install -D -m644 -t $(DOC)/prometheus deploy/prometheus/prometheus.yml deploy/prometheus/sluice.rules.yml
	install -D -m644 -t $(DOC)/rules deploy/rules/*.yaml
	install -D -m644 -t $(DOC)/examples/aws $(wildcard $(addprefix deploy/examples/aws/*.,json jsonl yaml))
	install -D -m644 -t $(DOC)/examples/aws/handlers $(wildcard deploy/examples/aws/handlers/*.*)
	install -m755 deploy/examples/aws/start.sh $(DOC)/examples/aws/
	install -D -m644 -t $(DOC)/grafana deploy/grafana/sluice.json
	for f in $(DOC_LINKED); do install -D -m644 $$f $(DOC)/$$f || exit 1; done
	for d in examples/aws grafana prometheus rules; do ln -sfnr $(DOC)/$$d $(DOC)/deploy/$$d || exit 1; done
	install -d $(DESTDIR)/etc/sluice
	test -e $(DESTDIR)/etc/sluice/sluiced.yaml || \
	  sed -e 's|^  dir: \./sluice-data|  dir: /var/lib/sluice|' deploy/config/sluiced.yaml >$(DESTDIR)/etc/sluice/sluiced.yaml
