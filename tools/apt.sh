# shellcheck shell=bash
# Gets Debian packages without starting a service. Other scripts source this file.

APT_WAIT_SECONDS=${APT_WAIT_SECONDS:-600}
# The services that come with the packages. Tests and benchmarks run these servers themselves, on ports of their own.
APT_SERVICES=(containerd docker kamailio nginx phpsessionclean postgresql prometheus redis-server)

apt_fail() {
    echo "$*" >&2
    exit 1
}

# Whether a process holds one of the locks of apt or dpkg.
apt_is_locked() {
    local lock inode
    for lock in /var/lib/apt/lists/lock /var/cache/apt/archives/lock /var/lib/dpkg/lock /var/lib/dpkg/lock-frontend; do
        inode="$(stat --format=%i "$lock" 2>/dev/null)" || continue
        if grep -qE "^[0-9]+: POSIX .*:$inode " /proc/locks; then return 0; fi
    done
    return 1
}

# Runs a command once apt is not locked. apt-get can wait only for dpkg's locks, and not for those of its lists and its cache.
apt_when_unlocked() {
    local deadline=$((SECONDS + APT_WAIT_SECONDS))
    while true; do
        if apt_is_locked; then echo "apt is locked by another process: waiting up to $APT_WAIT_SECONDS s"; fi
        while apt_is_locked; do
            [ "$SECONDS" -lt "$deadline" ] || apt_fail "apt is still locked after $APT_WAIT_SECONDS s. Let the other process finish, then run this again"
            sleep 1
        done
        if "$@"; then return 0; fi
        # Another process may have taken a lock first.
        apt_is_locked || return 1
    done
}

apt_has_service() {
    [ -e "/etc/init.d/$1" ] || [ -e "/lib/systemd/system/$1.service" ]
}

# apt_install PACKAGE...: installs packages as root or with sudo. Their services are not started, now or at the next boot.
apt_install() (
    command -v apt-get >/dev/null || apt_fail "missing: $* (Debian package names). Install your system's equivalents, then run this again"
    sudo=()
    if [ "$(id -u)" -ne 0 ]; then
        command -v sudo >/dev/null || apt_fail "missing: $*. Install them (on Debian, as root: apt-get install $*), then run this again"
        sudo=(sudo)
    fi
    echo "installing with apt-get, without starting any service: $*"

    # One installation at a time, so that each knows which services it added. Every user can lock a directory, and apt ignores this lock.
    exec 7</var/lib/apt
    flock --wait "$APT_WAIT_SECONDS" 7 || apt_fail "another setup has used apt for $APT_WAIT_SECONDS s. Let it finish, then run this again"
    absent_services=()
    for service in "${APT_SERVICES[@]}"; do
        apt_has_service "$service" || absent_services+=("$service")
    done

    # Packages start services through these two commands, so dpkg gets a PATH in which they do nothing. Unlike a temporary
    # policy-rc.d, this affects no other installation, and cannot outlast a setup that is killed.
    overrides="$(mktemp -d)"
    ln -s /bin/true "$overrides/invoke-rc.d"
    ln -s /bin/true "$overrides/deb-systemd-invoke"
    # shellcheck disable=SC2317,SC2329
    disable_new_services() {
        for service in "${absent_services[@]}"; do
            apt_has_service "$service" || continue
            if [ -e "/etc/init.d/$service" ]; then "${sudo[@]}" /usr/sbin/update-rc.d "$service" disable; fi
            "${sudo[@]}" rm -f /etc/systemd/system/*.wants/"$service".{service,socket,timer}
        done
    }
    trap 'rm -r "$overrides"; disable_new_services' EXIT

    apt_when_unlocked "${sudo[@]}" apt-get update -q
    apt_when_unlocked "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends \
        -o DPkg::Lock::Timeout="$APT_WAIT_SECONDS" -o DPkg::Path="$overrides:/usr/sbin:/usr/bin:/sbin:/bin" "$@"
)

# apt_unpack DIRECTORY PACKAGE...: extracts packages, and the dependencies that this machine lacks, without installing them.
# apt gets lists and a cache of its own, so this needs neither root nor a lock.
apt_unpack() (
    directory="$1"
    shift
    command -v apt-get >/dev/null || apt_fail "missing: $* (Debian package names). Install your system's equivalents, then run this again"
    state="$(mktemp -d)"
    trap 'rm -rf "$state"' EXIT
    # Under root, apt downloads as an unprivileged user.
    chmod 755 "$state"
    mkdir -p "$state/lists/partial" "$state/archives/partial" "$directory"
    # The machine's hooks expect root and the machine's own lists.
    printf '#clear APT::Update::%s;\n' Pre-Invoke Post-Invoke Post-Invoke-Success >"$state/apt.conf"
    apt_get=(apt-get -qq -c "$state/apt.conf" -o Dir::State::Lists="$state/lists" -o Dir::Cache="$state" -o Debug::NoLocking=true
        -o Acquire::Languages=none -o Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false)
    "${apt_get[@]}" update
    "${apt_get[@]}" install --download-only --reinstall --no-install-recommends "$@"
    for package in "$state"/archives/*.deb; do dpkg-deb --extract "$package" "$directory"; done
)
