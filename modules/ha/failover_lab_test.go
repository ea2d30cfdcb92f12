package ha_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func TestLabHAWithoutItsServices(t *testing.T) {
	onLab(t, "9.1.8", func(t *testing.T, target *labkit.Target, resource, _, _ module.Module) {
		target.RunID = ""
		target.Must("pve1", "systemctl disable pve-ha-lrm")
		_, err := target.Plan(resource, pair)
		require.NoError(t, err)
		require.Regexp(t, "pve-ha-lrm is disabled.*systemctl enable", strings.Join(target.Warnings(), "\n"))

		target.Must("pve1", "systemctl disable --now pve-ha-lrm")
		_, err = target.Plan(resource, pair)
		require.ErrorContains(t, err, "pve1 does not run pve-ha-lrm")
		for _, node := range []string{"pve1", "pve2", "pve3"} {
			target.Must(node, "systemctl disable --now pve-ha-lrm pve-ha-crm")
		}
		_, err = target.Plan(resource, pair)
		require.ErrorContains(t, err, "pve-ha-crm is not running on any node")

		target.Earlier = append(target.Earlier, traits.Planned("service", forecast.Services, module.Change{Host: "pve1"}))
		_, err = target.Plan(resource, pair)
		require.NoError(t, err)
		require.Contains(t, strings.Join(target.Warnings(), "\n"), "HA needs pve-ha-crm, pve-ha-lrm")
	})
}

func TestLabGuestWithALocalDevice(t *testing.T) {
	onLab(t, "9.1.8", func(t *testing.T, target *labkit.Target, resource, group, _ module.Module) {
		target.RunID = ""
		target.Must("pve1", "echo 'usb0: host=1-2' >>/etc/pve/qemu-server/100.conf")
		changes, err := target.Plan(resource, pair)
		require.NoError(t, err)
		require.Contains(t, strings.Join(target.Warnings(), "\n"), "HA cannot restart vm:100 on another node: usb0")

		const away = pair + "name = \"away\"\nnodes = { pve2 = 0, pve3 = 0 }"
		target.Earlier = append(target.Earlier, traits.Planned("ha_resource", 0, changes[0]))
		_, err = target.Plan(group, away)
		require.ErrorContains(t, err, "would repeatedly fail", "the earlier task cannot remove the device")
		target.Earlier = append(target.Earlier, traits.Planned("vm", forecast.Guests, module.Change{ID: "guest/100"}))
		_, err = target.Plan(group, away)
		require.ErrorContains(t, err, "would repeatedly fail", "nor can an edit of the guest's memory")
		target.Earlier = append(target.Earlier, traits.Planned("vm", forecast.Guests, module.Change{ID: "guest/100", Intent: forecast.Refits}))
		_, err = target.Plan(group, away)
		require.NoError(t, err)
	})
}

func TestLabAutoRebalance(t *testing.T) {
	onLab(t, "9.2.11", func(t *testing.T, target *labkit.Target, resource, _, _ module.Module) {
		target.Converge(resource, pair+"auto_rebalance = false")
		require.Contains(t, target.Must("pve1", "cat /etc/pve/ha/resources.cfg"), "auto-rebalance 0")
		require.Empty(t, target.Converge(resource, pair))
		require.Len(t, target.Converge(resource, pair+"auto_rebalance = true"), 2)
		target.Fault(lab.Fault{Kind: "version", Target: "pve2", Value: "9.1.8"})
		_, err := target.Plan(resource, pair+"auto_rebalance = false")
		require.ErrorContains(t, err, "pve2 has pve-ha-manager 5.2.0")
	})
}
