package patch

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func service(state, more string) string {
	return "Id=db.service\nSubState=" + state + "\nNRestarts=0\nUnitFileState=enabled\nType=notify\nTriggeredBy=\n" + more + "\n\n"
}

func TestOnlyAServiceThatRanAndMustRunBreaksAGuest(t *testing.T) {
	const unloaded = "Id=other.service\nSubState=running\nNRestarts=0\n"
	for name, c := range map[string]struct {
		before, now string
		broken      bool
	}{
		"still running":           {service("running", ""), service("running", ""), false},
		"failed":                  {service("running", ""), service("failed", ""), true},
		"stopped":                 {service("running", ""), service("dead", ""), true},
		"stopped and unloaded":    {service("running", ""), unloaded, true},
		"in a restart loop":       {service("running", ""), service("running", "NRestarts=3"), true},
		"waiting for a restart":   {service("running", ""), service("auto-restart", ""), true},
		"in that loop before":     {service("running", "NRestarts=2"), service("auto-restart", "NRestarts=3"), false},
		"failed before":           {service("failed", ""), service("failed", ""), false},
		"a timer's job has begun": {service("dead", ""), service("failed", ""), false},
		"idle behind a socket":    {service("running", "TriggeredBy=db.socket"), unloaded, false},
		"failed behind a socket":  {service("running", "TriggeredBy=db.socket"), service("failed", ""), true},
		"idle on D-Bus":           {service("running", "Type=dbus"), unloaded, false},
		"a user has logged out":   {service("running", "UnitFileState=static"), unloaded, false},
		"a transient job":         {service("running", "UnitFileState=transient"), unloaded, false},
	} {
		require.Equal(t, c.broken, errors.Is(State{}.Judge(c.before, c.now), ErrBroken), name)
	}
	starting := State{}.Judge(service("running", ""), service("start", ""))
	require.Error(t, starting)
	require.NotErrorIs(t, starting, ErrBroken)
	require.ErrorIs(t, State{Unfinished: "libc6"}.Judge("", ""), ErrBroken)
}

func TestARollbackNeedsAllFourConditions(t *testing.T) {
	now, broken := time.Unix(1000, 0), fmt.Errorf("apt: %w", ErrBroken)
	allowed := Attempt{OwnSnapshot: true, Changed: true, SnapshotAt: 941}
	require.Empty(t, allowed.RollbackObstacle(broken, now, time.Minute))
	require.NotEmpty(t, allowed.RollbackObstacle(broken, now.Add(time.Second), time.Minute))
	require.NotEmpty(t, allowed.RollbackObstacle(NoAgent, now, time.Minute))
	require.NotEmpty(t, Attempt{Changed: true, SnapshotAt: 941}.RollbackObstacle(broken, now, time.Minute))
	require.NotEmpty(t, Attempt{OwnSnapshot: true, SnapshotAt: 941}.RollbackObstacle(broken, now, time.Minute))
}

func TestAGuestIsCurrentOnlyAfterThisRunsRefresh(t *testing.T) {
	for output, current := range map[string]bool{
		"age=5\nrefreshed=RUN\nsimulated=yes\n":        true,
		"age=5\nrefreshed=OTHER\nsimulated=yes\n":      false,
		"age=5\nrefreshed=RUN failed\nsimulated=yes\n": false,
		"age=5\nrefreshed=RUN\n":                       false,
	} {
		state, err := ParseState(output, "RUN")
		require.NoError(t, err)
		require.Equal(t, current, state.Current, output)
	}
	_, err := ParseState("", "RUN")
	require.Error(t, err)
	require.NotErrorIs(t, err, NoApt, "silence is no reason to skip a guest")
}

func TestAnInstallationEndsOnlyWithItsResult(t *testing.T) {
	for output, want := range map[string]Installation{
		"":                              {},
		"unit=\n":                       {},
		"unit=active\n":                 {},
		"unit=inactive\n":               {Lost: true},
		"unit=inactive\npxrun-exit=0\n": {Ended: true},
		"unit=active\npxrun-exit=0\nUnpacking shop (1.1) over (1.0) ...\r\n": {Ended: true, Changed: true},
	} {
		require.Equal(t, want, ParseInstallation(output), output)
	}
	locked := ParseInstallation("unit=inactive\npxrun-exit=100\nE: Could not get lock /var/lib/dpkg/lock-frontend\n")
	require.Error(t, locked.Failure)
	require.False(t, locked.Changed)
}
