package behind

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/stretchr/testify/require"
)

func TestOnlyAMachineThatWasFullyReadIsCurrent(t *testing.T) {
	none, noReboot := &health.Updates{}, &Reboot{}
	for name, test := range map[string]struct {
		Machine
		want State
	}{
		"nothing pending":        {Machine{Updates: none, Reboot: noReboot}, Current},
		"only held updates":      {Machine{Updates: none, Reboot: noReboot, Held: []string{"a"}}, Current},
		"updates unread":         {Machine{Reboot: noReboot}, Unknown},
		"reboot unread":          {Machine{Updates: none}, Unknown},
		"old lists":              {Machine{Updates: &health.Updates{Incomplete: "old"}, Reboot: noReboot}, Unknown},
		"old lists with updates": {Machine{Updates: &health.Updates{Incomplete: "old", Packages: []string{"a"}}}, Behind},
		"only a reboot":          {Machine{Reboot: &Reboot{Due: true}}, Behind},
		"outdated processes":     {Machine{Updates: none, Reboot: &Reboot{Outdated: []string{"a"}}}, Behind},
		"unread processes":       {Machine{Updates: none, Reboot: &Reboot{OutdatedUnknown: true}}, Unknown},
		"half installed":         {Machine{Updates: none, Reboot: noReboot, Unfinished: "a"}, Behind},
	} {
		require.Equal(t, test.want, test.judged().State, name)
	}
}

func TestOnlyARunningGuestThatIsFreeIsEntered(t *testing.T) {
	const entered State = ""
	runs, stopped := &member{running: map[int]guest.Kind{0: guest.VM}}, &member{}
	for name, test := range map[string]struct {
		guest.Guest
		on     *member
		runsOn string
		want   State
	}{
		"running":               {guest.Guest{Status: "running"}, runs, "pve1", entered},
		"just started":          {guest.Guest{Status: "stopped"}, runs, "pve1", entered},
		"without pvestatd":      {guest.Guest{}, runs, "pve1", entered},
		"just stopped":          {guest.Guest{Status: "running"}, stopped, "", Stopped},
		"just moved":            {guest.Guest{Status: "running"}, stopped, "pve2", Unknown},
		"stopped by its backup": {guest.Guest{Lock: "backup"}, stopped, "", Unknown},
		"locked":                {guest.Guest{Lock: "snapshot"}, runs, "pve1", Unknown},
		"hibernated":            {guest.Guest{Lock: "suspended"}, stopped, "", Stopped},
		"paused":                {guest.Guest{Status: "io-error"}, runs, "pve1", Unknown},
		"on a silent node":      {guest.Guest{Status: "stopped"}, &member{unread: "silent"}, "", Unknown},
		"template":              {guest.Guest{Template: true}, &member{unread: "silent"}, "", Template},
	} {
		state, reason := judgeFromOutside(test.Guest, test.on, test.runsOn)
		require.Equal(t, test.want, state, name)
		require.Equal(t, state == Unknown, reason != "", name)
	}
}

func TestARepositoryThatAptDoesNotReachIsNamed(t *testing.T) {
	const month = 30 * 24 * time.Hour
	for _, r := range []patch.Repositories{{Missing: []string{"enterprise"}}, {Ages: map[string]time.Duration{"debian": time.Hour, "enterprise": month}}} {
		m := Machine{}.with(patch.State{Repositories: r}, time.Now())
		require.Equal(t, Unknown, m.State)
		require.Contains(t, m.Reason, "enterprise")
		require.NotContains(t, m.Reason, "debian")
	}
	reached := patch.Repositories{Ages: map[string]time.Duration{"debian": time.Hour}}
	require.Equal(t, Current, Machine{}.with(patch.State{Repositories: reached}, time.Now()).State)
}

func TestKeptBackUpdatesCountAndHeldOnesDoNot(t *testing.T) {
	sudo := []patch.Package{{Name: "sudo", Security: true}}
	keptBack := Machine{}.with(patch.State{Pending: patch.Pending{KeptBack: sudo}, KnowsSecurity: true}, time.Now())
	require.Equal(t, Behind, keptBack.State)
	require.Equal(t, []string{"sudo"}, keptBack.Updates.Security)
	require.Equal(t, Current, Machine{}.with(patch.State{Pending: patch.Pending{Held: sudo, Phased: sudo}}, time.Now()).State)
	require.Equal(t, Behind, Machine{}.with(patch.State{Begun: true}, time.Now()).State)
	require.Nil(t, Machine{}.with(patch.State{Pending: patch.Pending{Updates: sudo}}, time.Now()).Updates.Security, "apk marks none")
}
