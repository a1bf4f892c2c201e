# The Debian and RPM packages. packaging/build replaces @ARCH@, @VERSION@ and @DIR@,
# which is the unpacked archive.
name: doozer
arch: @ARCH@
platform: linux
version: "@VERSION@"
section: database
maintainer: The doozer authors <doozer@localhost>
description: |
  Consistent, highly available store for small amounts of important data
  doozerd is a node of a cluster, doozer the command line client.
license: MIT AND Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause
contents:
  - {src: "@DIR@/doozer", dst: /usr/bin/doozer}
  - {src: "@DIR@/doozerd", dst: /usr/bin/doozerd}
  - {src: "@DIR@/systemd/doozerd.service", dst: /usr/lib/systemd/system/doozerd.service}
  - {src: "@DIR@/systemd/doozer-redis-agent.service", dst: /usr/lib/systemd/system/doozer-redis-agent.service}
  - {src: "@DIR@/systemd/doozer-archive.service", dst: /usr/lib/systemd/system/doozer-archive.service}
  - {src: "@DIR@/systemd/doozer-archive-copy.service", dst: /usr/lib/systemd/system/doozer-archive-copy.service}
  - {src: "@DIR@/systemd/doozer-archive-copy.timer", dst: /usr/lib/systemd/system/doozer-archive-copy.timer}
  - {src: "@DIR@/systemd/doozer-archive-copy", dst: /usr/bin/doozer-archive-copy, file_info: {mode: 0755}}
  - {src: "@DIR@/systemd/doozer-redis-repair", dst: /usr/bin/doozer-redis-repair, file_info: {mode: 0755}}
  - {src: "@DIR@/systemd/doozerd.env", dst: /etc/doozer/doozerd.env, type: config|noreplace}
  - {dst: /etc/doozer, type: dir, file_info: {mode: 0755}}
  - {src: "@DIR@/man/*.gz", dst: /usr/share/man/man1}
  - {src: "@DIR@/completions/doozer.bash", dst: /usr/share/bash-completion/completions/doozer}
  - {src: "@DIR@/completions/doozer.zsh", dst: /usr/share/zsh/site-functions/_doozer, packager: rpm}
  - {src: "@DIR@/completions/doozer.zsh", dst: /usr/share/zsh/vendor-completions/_doozer, packager: deb}
  - {src: "@DIR@/completions/doozer.fish", dst: /usr/share/fish/vendor_completions.d/doozer.fish}
  - {src: "@DIR@/LICENSES", dst: /usr/share/doc/doozer/copyright}
scripts:
  postinstall: ../package/postinstall
  preremove: ../package/preremove
  postremove: ../package/postremove
overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [shadow-utils]}
