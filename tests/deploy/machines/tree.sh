#!/bin/sh
# Installs the Debian system that all test machines start from, unless it exists. This takes a few minutes.
#
#   tree.sh FOLDER     The packages come from $MIRROR, or else from the first source of apt.
set -eu
tree=$1
[ ! -e "$tree.done" ] || exit 0
# shellcheck disable=SC2016
mirror=${MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' | grep -v security | head -n 1)}
rm -rf "$tree"
unshare --mount debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,openssh-server,sudo \
    bookworm "$tree" "$mirror" > "$tree.log"

chroot "$tree" useradd --create-home --password '*' admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' > "$tree/etc/sudoers.d/admin"
# Like many real machines, these have a strict umask and a login script that prints something.
printf 'umask 077\necho Welcome\n' > "$tree/root/.bashrc"
printf 'AuthorizedKeysFile /etc/ssh/test_key\n' > "$tree/etc/ssh/sshd_config.d/test.conf"
for file in resolv.conf apt/sources.list machine-id; do : > "$tree/etc/$file"; done
rm -f "$tree/var/lib/dbus/machine-id"
for unit in apt-daily.timer apt-daily-upgrade.timer fstrim.timer e2scrub_all.timer e2scrub_reap.service \
    console-getty.service; do
    ln -sf /dev/null "$tree/etc/systemd/system/$unit"
done
touch "$tree.done"
