package patch

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type verdict string

const (
	healthy verdict = "healthy"
	broken  verdict = "broken"
	// doubtful is a failure that justifies no rollback.
	doubtful verdict = "doubtful"
)

// unit is what systemctl shows of db.service. Later properties replace earlier ones.
func unit(state string, more ...string) string {
	return "Id=db.service\nLoadState=loaded\nSubState=" + state + "\nNRestarts=0\nMainPID=7\nUnitFileState=enabled\nType=notify\n" + strings.Join(more, "\n") + "\n\n"
}

// watch judges one observation every five seconds, and then the last one again, as a caller with a limit of 90 seconds does.
func watch(series ...Observation) (verdict, time.Duration) {
	var w Watch
	for i := 0; ; i++ {
		took := time.Duration(i) * 5 * time.Second
		switch err := w.Judge(series[min(i, len(series)-1)], time.Unix(1000, 0).Add(took)); {
		case err == nil:
			return healthy, took
		case took < 90*time.Second, errors.Is(err, ErrSettling):
		case errors.Is(err, ErrBroken):
			return broken, took
		default:
			return doubtful, took
		}
	}
}

func observe(before, now string, rebooted bool) Observation {
	at := time.Unix(1000, 0)
	return Observation{Before: parseServices("systemd", before, at), Now: parseServices("systemd", now, at), Rebooted: rebooted}
}

func TestOnlyAServiceThatRanAndMustRunBreaksAMachine(t *testing.T) {
	const justStarted, longAgo = "ActiveEnterTimestamp=Thu 1970-01-01 00:16:30 UTC", "ActiveEnterTimestamp=Thu 1970-01-01 00:00:01 UTC"
	runs, gone, other := unit("running"), unit("dead", "LoadState=not-found", "UnitFileState="), "Id=store.service"
	for name, c := range map[string]struct {
		before, now string
		rebooted    bool
		want        verdict
	}{
		"failed":                    {before: runs, now: unit("failed"), want: broken},
		"stopped":                   {before: runs, now: unit("dead"), want: broken},
		"stopped and unloaded":      {before: runs, want: broken},
		"exited, and now failed":    {before: unit("exited"), now: unit("failed"), want: broken},
		"one restart":               {before: runs, now: unit("running", "NRestarts=1"), want: healthy},
		"three restarts, then calm": {before: runs, now: unit("running", "NRestarts=3"), want: healthy},
		"a long pause before one":   {before: runs, now: unit("auto-restart"), want: doubtful},
		"a loop":                    {before: runs, now: unit("auto-restart", "NRestarts=4"), want: broken},
		"a loop after old restarts": {before: unit("running", "NRestarts=5", longAgo), now: unit("auto-restart", "NRestarts=9"), want: broken},
		"a loop with a new counter": {before: unit("running", "NRestarts=9", longAgo), now: unit("auto-restart-queued", "NRestarts=4"), want: broken},
		"in that loop before":       {before: unit("running", "NRestarts=80", justStarted), now: unit("auto-restart", "NRestarts=99"), want: healthy},
		"failed before":             {before: unit("failed"), now: unit("failed"), want: healthy},
		"a timer's job has failed":  {before: unit("dead"), now: unit("failed"), want: healthy},
		"a slow start":              {before: runs, now: unit("start"), want: doubtful},
		"a queued start":            {before: runs, now: unit("dead", "Job=41"), rebooted: true, want: doubtful},
		"reloading":                 {before: runs, now: unit("reload"), want: healthy},
		"idle behind a socket":      {before: unit("running", "TriggeredBy=db.socket"), want: healthy},
		"now behind a socket":       {before: runs, now: unit("dead", "TriggeredBy=db.socket"), want: healthy},
		"failed behind a socket":    {before: unit("running", "TriggeredBy=db.socket"), now: unit("failed"), want: broken},
		"idle on D-Bus":             {before: unit("running", "Type=dbus"), want: healthy},
		"a user has logged out":     {before: unit("running", "UnitFileState=static"), want: healthy},
		"a transient job":           {before: unit("running", "UnitFileState=transient"), now: gone, want: healthy},
		"renamed":                   {before: runs, now: gone + unit("running", other), want: healthy},
		"renamed, with an alias":    {before: runs, now: unit("running", other, "Names=store.service db.service"), want: healthy},
		"renamed, and failed":       {before: runs, now: gone + unit("failed", other), want: broken},
		"removed":                   {before: runs + unit("running", other), now: gone + unit("running", other), want: doubtful},
		"stopped beside a new one":  {before: runs, now: unit("dead") + unit("running", other), want: broken},
		"started by hand":           {before: unit("running", "UnitFileState=disabled"), now: unit("dead"), want: broken},
		"started by hand, rebooted": {before: unit("running", "UnitFileState=disabled"), now: unit("dead"), rebooted: true, want: healthy},
		"not started by the boot":   {before: runs, now: unit("dead"), rebooted: true, want: broken},
		"wanted by a generator":     {before: unit("running", "UnitFileState=enabled-runtime"), now: unit("dead", "WantedBy=a.service"), rebooted: true, want: broken},
		"only for the first boot":   {before: unit("exited"), now: unit("dead", "Type=oneshot", "ConditionResult=no"), rebooted: true, want: healthy},
	} {
		got, _ := watch(observe(c.before, c.now, c.rebooted))
		require.Equal(t, c.want, got, name)
	}
	got, _ := watch(Observation{Unfinished: []string{"libc6"}})
	require.Equal(t, broken, got)
}

func TestTheWatchLastsOnlyAsLongAsNeeded(t *testing.T) {
	runs := unit("running")
	for name, c := range map[string]struct {
		o    Observation
		want time.Duration
	}{
		"nothing has changed":  {observe(runs, runs+unit("running", "Id=pxrun-upgrade.service")+unit("dead", "Id=job.service"), false), 0},
		"a reboot":             {observe(runs, runs, true), Settling},
		"a new main process":   {observe(runs, unit("running", "MainPID=8"), false), Settling},
		"a new invocation":     {observe(unit("exited", "InvocationID=a"), unit("exited", "InvocationID=b"), false), Settling},
		"a new service":        {observe(runs, runs+unit("running", "Id=new.service"), false), Settling},
		"an automatic restart": {observe(runs, unit("running", "NRestarts=1"), false), 2 * Settling},
		"many of them":         {observe(runs, unit("running", "NRestarts=30"), false), LongestSettling},
	} {
		got, took := watch(c.o)
		require.Equal(t, healthy, got, name)
		require.Equal(t, c.want, took, name)
	}
}

func TestALoopIsFoundAlthoughEachObservationShowsARunningService(t *testing.T) {
	for _, lifetime := range []int{1, 2, 5} { // in observations
		var series []Observation
		for i := range 100 {
			series = append(series, Observation{Before: Services{"db": {Phase: Active}}, Now: Services{"db": {Phase: Active, Restarts: 1 + i/lifetime}}})
		}
		got, _ := watch(series...)
		require.Equal(t, broken, got, lifetime)
	}
	var w Watch
	require.ErrorIs(t, w.Judge(observe(unit("running"), unit("running", "NRestarts=3"), false), time.Now()), ErrSettling, "those restarts may be weeks old")
}
