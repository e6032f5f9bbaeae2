# scripts/dist runs nfpm with this file, from the root of the repository.
name: klamm
version: ${DEB_VERSION}
version_schema: none
arch: ${DEB_ARCH}
platform: linux
section: net
priority: optional
maintainer: The klamm authors
homepage: https://github.com/klamm/klamm
description: |
  Kafka-compatible broker
  A broker, a controller and the tools to operate them, in one static binary.
overrides:
  deb:
    recommends: [ca-certificates]
deb:
  predepends: [passwd]
contents:
  - {src: "${STAGE}/klamm", dst: /usr/bin/klamm, expand: true, file_info: {mode: 0755}}
  - {src: deploy/deb/klamm.service, dst: /usr/lib/systemd/system/klamm.service, file_info: {mode: 0644}}
  # postinst copies this template to /etc/klamm, and explains why it is not a conffile.
  - {src: deploy/deb/server.properties, dst: /usr/share/klamm/server.properties, file_info: {mode: 0644}}
  - {dst: /etc/klamm, type: dir, file_info: {mode: 0755}}
  - {dst: /var/lib/klamm, type: dir, file_info: {mode: 0750, owner: klamm, group: klamm}}
  - {src: deploy/deb/klamm-console.service, dst: /usr/lib/systemd/system/klamm-console.service, file_info: {mode: 0644}}
  - {src: deploy/deb/klamm-console.preset, dst: /usr/lib/systemd/system-preset/80-klamm-console.preset, file_info: {mode: 0644}}
  - {dst: /etc/klamm-console, type: dir, file_info: {mode: 0750, group: klamm-console}}
  - {src: deploy/deb/console.options, dst: /etc/klamm-console/options, type: config, file_info: {mode: 0640, group: klamm-console}}
  - {src: "${WORK}/doc", dst: /usr/share/doc/klamm, type: tree, expand: true}
  # Minimal systems install no documentation but files of this name.
  - {src: "${STAGE}/THIRD-PARTY-NOTICES.txt", dst: /usr/share/doc/klamm/copyright, expand: true, file_info: {mode: 0644}}
  - {src: "${WORK}/deploy/monitoring/*", dst: /usr/share/klamm/monitoring/, expand: true, file_info: {mode: 0644}}
scripts:
  preinstall: deploy/deb/preinst
  postinstall: deploy/deb/postinst
  preremove: deploy/deb/prerm
  postremove: deploy/deb/postrm
