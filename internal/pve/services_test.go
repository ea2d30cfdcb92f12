package pve_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

func TestServiceFindings(t *testing.T) {
	cluster, withDevice := &pve.CorosyncConf{}, &pve.CorosyncConf{Device: &pve.ConfDevice{}}
	stopped := pve.Unit{Load: "loaded", Active: "inactive"}
	for name, test := range map[string]struct {
		conf  *pve.CorosyncConf
		unit  string
		state pve.Unit
		want  pve.Severity
	}{
		"corosync without a cluster": {nil, "corosync", stopped, ""},
		"corosync in a cluster":      {cluster, "corosync", stopped, pve.Critical},
		"no QDevice":                 {cluster, "corosync-qdevice", stopped, ""},
		"a QDevice":                  {withDevice, "corosync-qdevice", stopped, pve.Critical},
		"not installed":              {cluster, "pvescheduler", pve.Unit{Load: "not-found", Active: "inactive"}, pve.Critical},
		"not read":                   {cluster, "pveproxy", pve.Unit{}, pve.Critical},
		"HA is stopped":              {cluster, "pve-ha-crm", stopped, pve.Critical},
		"HA is switched off":         {cluster, "pve-ha-crm", pve.Unit{Load: "loaded", Active: "inactive", Enabled: "disabled"}, pve.Warning},
	} {
		s := pve.NodeState{Host: "pve1", Units: map[string]pve.Unit{}}
		for _, unit := range pve.ExpectedServices(withDevice) {
			s.Units[unit] = pve.Unit{Load: "loaded", Active: "active"}
		}
		s.Units[test.unit] = test.state
		found := s.ServiceFindings(pve.ExpectedServices(test.conf))
		if test.want == "" {
			require.Empty(t, found, name)
			continue
		}
		require.Equal(t, []string{"services:pve1:" + test.unit}, problemNames(found), name)
		require.Equal(t, test.want, found[0].Severity, name)
	}
}
