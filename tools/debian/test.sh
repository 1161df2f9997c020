#!/usr/bin/env bash
# Tries the package as an operator would, on a clean Debian that is booted as a container with systemd and without a network: install,
# use, upgrade, remove, purge, install again, for the single machine and for the three roles. No opt-out may be lost. Needs root.
#
#   DNC    the binary (found in the target folder)
#   DEB    a package to try, instead of one that is made from the binary
#   SUITE  the release of Debian (this machine's), taken from where this machine's apt takes its own
set -euo pipefail
DEB="${DEB:+$(realpath "$DEB")}"
export DEB DNC="${DNC:+$(realpath "$DNC")}"
cd "$(dirname "$0")/../.."

fail() {
    echo "!! $*" >&2
    exit 1
}

[ "$(id -u)" -eq 0 ] || fail "a container is booted for this: run it as root"
if [ "${1:-}" != apart ]; then
    tools/setup.sh --test-deb
    # What is mounted from here on is not seen by the machine, and gone with the test.
    exec unshare --mount -- tools/debian/test.sh apart
fi

target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
own_suite="$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)"
suite="${SUITE:-$own_suite}"
clean="$target/debian-$suite.tar"
work="$(mktemp -d)"
# In memory, so that a busy disk does not decide how the test ends.
mount -t tmpfs -o size=4G tmpfs "$work"
root="$work/root"
group=""
container=""
first=""
listed=+12015550100
clear=+12015550177
opted_out=+12015550123

finish() {
    code=$?
    if [ "$code" -ne 0 ] && [ -n "$container" ]; then
        tail -n 20 "$work/console" >&2
        inside journalctl --no-pager --lines 60 --unit 'dnc*' 2>&1 | cut -c1-300 >&2 || true
    fi
    if [ -n "$container" ]; then shut_down || true; fi
    if [ -n "$group" ]; then find "$group" -depth -type d -delete 2>/dev/null || true; fi
    umount --lazy "$work" && rmdir "$work"
    exit "$code"
}
trap finish EXIT
trap 'exit 130' INT TERM

say() { printf '\n== %3d s  %s\n' "$SECONDS" "$*"; }

# Waits for a condition, and shows what it said last.
eventually() {
    local until=$((SECONDS + 90))
    until "$@" >"$work/last" 2>&1; do
        if [ "$SECONDS" -ge "$until" ]; then fail "not within 90 s: $*"$'\n'"$(<"$work/last")"; fi
        sleep 0.1
    done
    cat "$work/last"
}

# says TEXT COMMAND...: the command succeeds, and prints this text.
says() {
    local text="$1" said code=0
    shift
    said="$("$@" 2>&1)" || code=$?
    if [ "$code" -eq 0 ] && grep -qF -- "$text" <<<"$said"; then return 0; fi
    printf '%s\n!! expected success and "%s" of: %s\n' "$said" "$text" "$*" >&2
    return 1
}

# --- the container ----------------------------------------------------------------------------------

# Variables of the commands in it.
caller=()
inside() {
    [ -n "$first" ] || return 1
    timeout 180 nsenter --target "$first" --all --root --wd env -i PATH=/usr/sbin:/usr/bin HOME=/root DEBIAN_FRONTEND=noninteractive \
        "${caller[@]}" "$@"
}
dnc() { inside dnc "$@"; }
apt() { inside apt-get --yes --quiet --no-install-recommends -o Dpkg::Use-Pty=0 "$@"; }
fetch() { nsenter --target "$first" --net curl --noproxy '*' --fail --silent --show-error --max-time 30 "http://127.0.0.1:7480$1"; }
pid_of() { inside systemctl show --property MainPID --value "$@" | xargs; }
runs() { inside systemctl --quiet is-active "$@"; }

# is VERDICT NUMBER: waits while there is no answer or UNKNOWN. The first other answer counts, so a wrong one cannot be waited out.
is() {
    local said
    said="$(eventually dnc check "$2" --expect clear,listed --output json)"
    grep -qF "\"verdict\":\"$1\"" <<<"$said" || fail "$2 is not $1: $said"
    echo "$2 is $1"
}

make_clean() {
    local mirror
    # shellcheck disable=SC2016 # apt fills it in.
    mirrors() { apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' "Codename: $own_suite" | sed -n 1p; }
    mirror="$(mirrors)"
    if [ -z "$mirror" ]; then apt-get update -q && mirror="$(mirrors)"; fi
    [ -n "$mirror" ] || fail "this machine's apt has no source of Debian's packages"
    mkdir -p "$target"
    TMPDIR="$work" mmdebstrap --quiet --variant=apt --include=systemd,adduser --aptopt='Acquire::Retries "5"' --format=tar \
        "$suite" "$clean.$$" "$mirror"
    mv "$clean.$$" "$clean"
}

has_booted() {
    # Once it is called systemd, the first process is in all of the container's namespaces.
    first="$(pgrep --parent "$container" --exact systemd)" || return 1
    [[ "$(inside systemctl is-system-running)" =~ ^(running|degraded)$ ]]
}

boot() {
    (
        echo "$BASHPID" >"$group/cgroup.procs"
        SYSTEMD_NSPAWN_LOCK=0 exec systemd-nspawn --quiet --boot --directory "$root" --machine "dnc-test-$$" --private-network \
            --register=no --keep-unit --link-journal=no --resolv-conf=off --console=pipe
    ) </dev/null >"$work/console" 2>&1 &
    container=$!
    eventually has_booted
}

shut_down() {
    # systemd-nspawn turns this into a shutdown in order.
    kill -TERM "$container"
    if ! timeout 120 tail --pid "$container" --sleep-interval 0.1 --follow /dev/null; then
        kill -KILL "$container" ${first:+"$first"}
    fi
    wait "$container" || true
    container=""
    first=""
    find "$group" -mindepth 1 -depth -type d -delete
}

say "the package, one of a higher version, and a clean Debian $suite"
if [ ! -f "$clean" ]; then make_clean; fi
if [ -z "$DEB" ]; then DEB="$(OUT="$work" FAST=1 deploy/debian/build.sh)"; fi
mkdir "$root"
tar --extract --file "$clean" --directory "$root" --exclude './dev/*'
cp "$DEB" "$root/srv/dnc.deb"
dpkg-deb --raw-extract "$DEB" "$work/newer"
sed -i 's/^Version: .*/&+newer/' "$work/newer/DEBIAN/control"
dpkg-deb -Znone --build "$work/newer" "$root/srv/newer.deb" >/dev/null
rm -r "$work/newer"
printf '127.0.0.1 localhost\n' >"$root/etc/hosts"

# A control group of its own below the test's, whichever versions of them this machine has mounted.
mount -t tmpfs tmpfs /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
group="/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/dnc-test-$$"
mkdir "$group"
boot

# --- a single machine -------------------------------------------------------------------------------

say "from nothing to the first verdict"
began="$(date +%s%3N)"
says "no service is running yet" apt install /srv/dnc.deb
if runs dnc dnc-meta dnc-node dnc-router; then fail "the install has started a service"; fi
inside systemctl --quiet enable --now dnc
# It listens as soon as that returns.
dnc health --live
# Compressed, so that the service must start its child process inside the sandbox.
printf '%s\n' 201-555-0100 201-555-0101 | gzip >"$root/srv/list.txt.gz"
eventually dnc import /srv/list.txt.gz --list-date "$(date -u +%F)" --covers 201
is LISTED "$listed"
says "<title>" fetch /
eventually says '"verdict":"CLEAR"' fetch "/api/v1/dnc/check/$clear"
echo "the first verdict took $(($(date +%s%3N) - began)) ms"

say "an opt-out, a backup, the sandbox, the other files"
eventually dnc suppress add "$opted_out" --reason "asked by phone" --added-by package-test
eventually dnc backup create file:///var/backups/dnc
if dnc backup create file:///tmp; then fail "a backup was acknowledged in /tmp, where it does not last"; fi
says "$(printf 'Seccomp:\t2')" inside cat "/proc/$(pid_of dnc)/status"
says dnc inside stat --format %U "/proc/$(pid_of dnc)"
for unit in dnc dnc-server dnc-meta dnc-node dnc-router; do
    said="$(inside systemd-analyze verify --man=no "$unit.service" 2>&1)" || fail "$said"
    [ -z "$said" ] || fail "$said"
    # Exposure from 0 to 100.
    inside systemd-analyze security --offline=yes --threshold=20 "/usr/lib/systemd/system/$unit.service" | tail -n 1
done
for page in dnc dnc-{dev,server,meta,node,router}; do says .TH inside zcat "/usr/share/man/man1/$page.1.gz"; done
says dnc inside bash -c '. /usr/share/bash-completion/completions/dnc && complete -p dnc'

# The list, the opt-out and its record are there.
all_is_kept() {
    is LISTED "$listed"
    is LISTED "$opted_out"
    is CLEAR "$clear"
    eventually says package-test dnc audit history "$opted_out"
}

say "an upgrade restarts it, and keeps changed settings"
echo DNC_LOG_FORMAT=json >>"$root/etc/dnc/single.env"
before="$(pid_of dnc)"
says +newer apt install /srv/newer.deb
runs dnc || fail "it does not run after the upgrade"
[ "$(pid_of dnc)" != "$before" ] || fail "the old process still runs"
if runs dnc-meta dnc-node dnc-router; then fail "the upgrade has started a role"; fi
says DNC_LOG_FORMAT=json cat "$root/etc/dnc/single.env"
all_is_kept

say "a remove stops it, and an install starts it again"
says "data and keys were kept" apt remove dnc
if runs dnc || [ -e "$root/usr/bin/dnc" ]; then fail "it is still there"; fi
says "Setting up dnc" apt install /srv/dnc.deb
runs dnc || fail "it does not run after the install"
all_is_kept

say "what was stopped stays so at an upgrade"
inside systemctl stop dnc
says +newer apt install /srv/newer.deb
if runs dnc; then fail "the upgrade has started it"; fi

# --- the roles --------------------------------------------------------------------------------------

say "a voter, a node and a router, with certificates, keys and an audit log"
inside bash -euo pipefail <<'END'
cd /etc/dnc
dnc cert ca --out tls --cluster test >/dev/null
for role in node router; do awk -v role=$role '$1 == role { print $2 }' tls/join-tokens >tls/$role-token; done
dnc key generate --out admin.key >/dev/null
od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >audit.keys
chgrp -R dnc tls admin.key audit.keys
chmod -R u=rwX,g=rX,o= tls admin.key audit.keys
install -d -o dnc -g dnc -m 750 /var/lib/dnc-audit
install -d /srv/lists

sed -i '1i id = 1\nvoters = ["1=localhost:7410/localhost:7411"]\nshards = 4\nreplication = 1\ninitial_nodes = 1' meta.toml
sed -i '1i meta = ["localhost:7410"]' node.toml router.toml
sed -i '1i authentication = "required"\nadmin_key_file = "/etc/dnc/admin.key"' router.toml
printf '[tls]\nissuer_cert = "%s/ca.pem"\nissuer_key = "%s/ca.key"\njoin_tokens = "%s/join-tokens"\n' /etc/dnc/tls{,,} >>meta.toml
for role in node router; do printf '[tls]\nca = "/etc/dnc/tls/ca.pem"\njoin_token = "/etc/dnc/tls/%s-token"\n' $role >>$role.toml; done
printf '[audit]\nplace = "file:///var/lib/dnc-audit"\nkey_file = "/etc/dnc/audit.keys"\nevery_s = 1\n' >>router.toml
echo DNC_SYNC__SETTLE_S=0 >router.env
systemctl --quiet enable --now dnc-meta dnc-node dnc-router
END
roles=(dnc-meta dnc-node dnc-router)
as_admin=(DNC_ROUTER=https://127.0.0.1:7400 DNC_CA=/etc/dnc/tls/ca.pem DNC_KEY_FILE=/etc/dnc/admin.key)
caller=("${as_admin[@]}")

# Another number than on the single machine, so that neither cluster passes for the other.
single_opted_out="$opted_out"
opted_out=+12015550124
eventually dnc health --ca /etc/dnc/tls/ca.pem
eventually dnc import /srv/list.txt.gz --list-date "$(date -u +%F)" --covers 201
eventually dnc suppress add "$opted_out" --reason "asked by phone" --added-by package-test
echo 201,5550142 >"$root/srv/lists/$(date -u +%Y-%-m-%-d)_201_1B4E28BA-2FA1-4D3B-A3F5-EF19B5A7633B.txt"
eventually dnc registry create partners --type partner --url file:///srv/lists
sync_lists() { dnc sync partners --wait && dnc check +12015550142 --expect listed; }
eventually sync_lists
eventually dnc backup create file:///var/backups/dnc
all_is_kept

say "the single machine's service does not take the router's place: not when told, and not at a boot"
if inside systemctl start dnc; then fail "it has started beside a router"; fi
shut_down
boot
if runs dnc; then fail "it has started at the boot"; fi
all_is_kept

say "an upgrade leaves the roles to the operator"
before="$(pid_of "${roles[@]}")"
says "systemctl restart dnc-router" apt install --reinstall /srv/newer.deb
[ "$(pid_of "${roles[@]}")" = "$before" ] || fail "a role was restarted"
for role in "${roles[@]}"; do inside systemctl restart "$role"; done
all_is_kept

say "a purge keeps data, keys and a copy of the settings"
says "legal records" apt purge dnc
if runs dnc "${roles[@]}"; then fail "a service still runs"; fi
left="$(find "$root"/{etc,usr} -name 'dnc*' ! -path "$root/etc/dnc" -o -path "$root/etc/dnc/*.toml")"
[ -z "$left" ] || fail "the purge has left: $left"
says "from an earlier install" apt install /srv/dnc.deb
if runs dnc "${roles[@]}"; then fail "the install has started a service"; fi
copies=("$root"/var/lib/dnc/settings-*)
cp "${copies[-1]}"/* "$root/etc/dnc/"
inside systemctl start "${roles[@]}"
all_is_kept
eventually dnc audit verify

say "and so it has kept the single machine's"
inside systemctl stop "${roles[@]}"
inside systemctl start dnc
caller=()
opted_out="$single_opted_out"
all_is_kept

say "dnc-server continues the single machine's data, with TLS and keys"
inside systemctl stop dnc
inside systemctl start dnc-server
eventually says /#/setup/ inside journalctl --no-pager --unit dnc-server
caller=(DNC_ROUTER=https://localhost:7400 DNC_CA=/var/lib/dnc/single/ca.crt DNC_KEY_FILE=/var/lib/dnc/single/admin.key)
all_is_kept
say "All of it held."
