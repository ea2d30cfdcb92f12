package checks_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/stretchr/testify/assert"
)

func TestOfCeph(t *testing.T) {
	for name, want := range map[string]bool{
		"daemon:pve1:ceph-mon-pve1@0101T220055": true,
		"daemon:pve1:ceph-mds":                  true,
		"units:pve2:ceph-osd-3.service":         true,
		"ceph:OSD_DOWN:osd.3":                   true,
		"ceph_recovery":                         true,
		"ceph_unavailable":                      true,
		"daemon:ceph1:corosync":                 false,
		"crash:ceph1:vm100":                     false,
		"storage:pve1:cephfs":                   false,
		"":                                      false,
	} {
		assert.Equal(t, want, checks.OfCeph(name), name)
	}
}
