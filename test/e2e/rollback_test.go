//go:build e2e

package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// packageShell has shell functions that make packages: pkg NAME VERSION [FIELD…] begins one, and publish replaces the repository.
const packageShell = `set -e
rm -rf /tmp/debs
pkg() {
	d=/tmp/debs/$1${arch:-} v=$2
	mkdir -p $d/DEBIAN
	printf 'Package: %s\nVersion: %s\nArchitecture: %s\n' $1 $2 ${arch:-all} >$d/DEBIAN/control
	shift 2
	printf '%s\n' "$@" 'Maintainer: Nobody <nobody@example.org>' 'Description: made for a test' >>$d/DEBIAN/control
}
put() { for f; do mkdir -p "$d${f%/*}"; echo $v >"$d$f"; done; }
conf() { put "$@"; printf '%s\n' "$@" >>$d/DEBIAN/conffiles; }
script() { printf '#!/bin/sh\n%s\n' "$2" >$d/DEBIAN/$1; chmod 755 $d/DEBIAN/$1; }
tool() {
	for arch in $(dpkg --print-architecture) i386; do pkg e2e-lib $1 'Multi-Arch: same'; put /lib/e2e/$arch; done
	arch=
	pkg e2e-tool "$@"
	conf /etc/e2e/plain /etc/e2e/edited /etc/e2e/deleted
	put /lib/e2e/diverted '/lib/e2e/two words' /lib/e2e/overridden
	ln -s $v $d/lib/e2e/link
}
publish() {
	rm -rf /srv/apt
	mkdir /srv/apt
	cd /srv/apt
	for d in /tmp/debs/*; do dpkg-deb -Znone -b $d . >/dev/null; done
	apt-ftparchive packages . >Packages
	apt-ftparchive release . >Release
	apt-get -qq update
}
`

const rollbackRunbooks = `
runbook "up" {
  hosts = host.app
  task "upgrade" "all" {
    min_free_root  = 0
    min_free_boot  = 0
    allow_removals = ["e2e-old"]
  }
}
runbook "back" {
  hosts = host.app
  task "downgrade" "all" {}
}
`

func TestRollbackWithoutARepository(t *testing.T) {
	t.Parallel()
	h, a := debian(t)
	a.site([]*host{h}, rollbackRunbooks)
	state := func() string {
		return h.sh(`dpkg-query -W -f '${db:Status-Abbrev} ${binary:Package} ${Version}\n' 'e2e-*' | grep -v '^.[nc]'
apt-mark showauto | grep e2e; stat -c '%N %a %U' /lib /lib/e2e/*; grep -r --exclude='*.dpkg-*' . /etc/e2e /lib/e2e | sort`)
	}
	h.sh(packageShell + `tool 1:1 'Depends: e2e-lib (= 1:1)'; put /lib/e2e/moved; conf /etc/e2e/dropped
pkg e2e-old 1; put /lib/e2e/old; mkdir -m 750 $d/lib/e2e/empty
pkg e2e-xtra 1
publish
dpkg --add-architecture i386
dpkg-divert --quiet --no-rename --divert /lib/e2e/aside /lib/e2e/diverted
dpkg-statoverride --add nobody root 4711 /lib/e2e/overridden
apt-get -qq update; apt-get -qq -y install e2e-tool e2e-old e2e-xtra e2e-lib:i386 >/dev/null
echo mine | tee /lib/e2e/diverted /etc/e2e/edited /etc/e2e/dropped; rm /etc/e2e/deleted`)
	before := state()
	goBack := func() {
		t.Helper()
		h.sh("rm -rf /srv/apt; apt-get clean")
		a.pxrun("apply", "back", "--auto-approve").exits(0)
		require.Equal(t, before, state())
	}

	// The update cannot be set up, and dpkg cannot remove it either.
	h.sh(packageShell + `tool 1:2 'Depends: e2e-lib (= 1:2), e2e-new' 'Conflicts: e2e-old'
echo 'remove-on-upgrade /etc/e2e/dropped' >>$d/DEBIAN/conffiles
script postinst 'exit 1'; script prerm 'exit 1'
pkg e2e-new 1; put /lib/e2e/new
pkg e2e-xtra 2 'Replaces: e2e-tool (<< 1:2)'; put /lib/e2e/moved
publish`)
	a.pxrun("apply", "up", "--auto-approve").says("e2e-tool (half-configured)")
	goBack()
	a.pxrun("plan", "back", "--detailed-exitcode").exits(0)

	// dpkg dies while it unpacks a new package, and then an old one.
	for _, update := range []string{`tool 1:3 'Depends: e2e-new'; pkg e2e-new 3`, `tool 1:4`} {
		h.sh(packageShell + update + `; script preinst 'kill -9 $PPID'; publish`)
		a.pxrun("apply", "up", "--auto-approve").says("left behind")
		goBack()
	}

	// The next upgrade still knows the admin's edits.
	h.sh(packageShell + "tool 1:5; publish")
	a.pxrun("apply", "up", "--auto-approve").exits(0)
	require.Equal(t, "1:5\nmine\n", h.sh("cd /etc/e2e; test ! -e deleted && cat plain edited"))
	require.Equal(t, "2\n3\n4\n", h.sh("ls /var/lib/pxrun/wayback"))
}
