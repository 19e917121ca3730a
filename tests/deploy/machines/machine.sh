#!/bin/sh
# Simulates a machine that runs only an ssh server, in the current network namespace.
#
#   machine.sh FOLDER TOOLS     FOLDER holds its disk and its log; TOOLS has `systemctl`
#
# Everything is installed under FOLDER, so the real machine's users, services and programs are unchanged.
set -eu
folder=$1
tools=$2

for part in etc opt lib; do mkdir -p "$folder/$part"; done
[ -e "$folder/etc/passwd" ] || cp -a /etc/. "$folder/etc"
mount --bind "$folder/etc" /etc
mount --bind "$folder/opt" /opt
mount --bind "$folder/lib" /var/lib
mount -t tmpfs machine /run
mkdir -p /run/sshd /run/services /etc/systemd/system
[ -e /etc/machine_key ] || ssh-keygen -q -t ed25519 -N '' -f /etc/machine_key

cat > /run/sshd_config <<END
HostKey /etc/machine_key
AuthorizedKeysFile $folder/../key.pub
StrictModes no
UsePAM no
PidFile none
SetEnv PATH=$tools:/usr/sbin:/usr/bin:/sbin:/bin
END
exec /usr/sbin/sshd -D -e -f /run/sshd_config
