package system

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
)

func TestAMountDoesNotHideAnEmptyOne(t *testing.T) {
	a := mountArgs{Path: "/mnt/a", Source: "LABEL=a", Type: "xfs"}
	for other, want := range map[string]string{"/mnt/a/b": "would hide the mount /mnt/a/b", "/mnt/ab": ""} {
		c := canned.New(t, canned.Says(".", ""), canned.Says("cat /proc/mounts", "tmpfs "+other+" tmpfs rw 0 0\n"))
		s, _ := readMount(t.Context(), c.Target, a) // it has no /etc/fstab
		testkit.Refused(t, a.refuseMount(s), want)
	}
}
