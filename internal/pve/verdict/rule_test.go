package verdict_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/stretchr/testify/require"
)

var found = time.Unix(1_700_000_000, 0)

// sample is a guest that ran on a, which the drain of a has dealt with. Only b has the update.
type sample struct {
	asfound.Guest
	verdict.Facts
}

func newSample(kind guest.Kind) *sample {
	return &sample{
		Guest: asfound.Guest{Kind: string(kind), Node: "a", Home: "a", Found: found.Unix()},
		Facts: verdict.Facts{
			Guest: guest.Guest{ID: 100, Kind: kind, Node: "a"}, Now: found.Add(time.Hour), Written: found,
			Upgraded: func(node string, _ time.Time) bool { return node == "b" },
		},
	}
}

// at adds an event on the guest's present node, some minutes after the guest was found.
func (s *sample) at(minute int, kinds ...incident.EventKind) *sample {
	when := found.Add(time.Duration(minute) * time.Minute)
	for _, kind := range kinds {
		s.Events = append(s.Events, incident.Event{Kind: kind, Node: s.Facts.Guest.Node, At: when, Until: when, ByTask: true, Done: true})
	}
	return s
}

// moved is a restart on b in the first minute.
func (s *sample) moved() *sample {
	s.at(1, incident.Migrating)
	s.Moves, s.Facts.Guest.Node = true, "b"
	return s.at(1, incident.Started)
}

// endsAtOnce is an end right after the start of moved.
func (s *sample) endsAtOnce() *sample {
	s.at(1, incident.Ended)
	s.Events[len(s.Events)-1].AtOnce = true
	return s
}

// inBackup is a shutdown, a start and an end of QEMU during one backup job.
func (s *sample) inBackup(startedByTask, terminated bool) *sample {
	s.at(1, incident.Stopped).at(3, incident.Started).at(4, incident.Crashed)
	for i := range s.Events {
		s.Events[i].Backup = "job"
	}
	s.Events[1].ByTask, s.Events[2].Terminated = startedByTask, terminated
	return s
}

// inBackupWithoutEnd is a stop and a start of QEMU during one backup job, whose end has left no trace.
func (s *sample) inBackupWithoutEnd() *sample {
	s.at(1, incident.Stopped, incident.Started)
	stop, start := &s.Events[len(s.Events)-2], &s.Events[len(s.Events)-1]
	stop.Backup, start.Backup, start.ByTask = "job", "job", false
	return s
}

func (s *sample) failsToStart() *sample {
	s.at(2, incident.StartFailed)
	s.Events[len(s.Events)-1].Detail = "startup failed"
	return s
}

func (s *sample) with(change func(*sample)) *sample {
	change(s)
	return s
}

func (s *sample) judge() verdict.Verdict { return verdict.Judge(s.Guest, s.Facts) }

func TestRule(t *testing.T) {
	type answer struct {
		cause              asfound.Cause
		starts, difference bool
	}
	left := func(cause asfound.Cause) answer { return answer{cause: cause} }
	started := func(cause asfound.Cause) answer { return answer{cause, true, true} }
	named := func(cause asfound.Cause) answer { return answer{cause: cause, difference: true} }
	vm, ct := func() *sample { return newSample(guest.VM) }, func() *sample { return newSample(guest.CT) }
	nextDay := func(s *sample) { s.Now = found.Add(25 * time.Hour) }
	unseen := func(s *sample) { s.Cause, s.Moves = asfound.Unseen, false }
	withoutUpdate := func(s *sample) { s.Upgraded = func(string, time.Time) bool { return false } }
	allUpgraded := func(s *sample) { s.Upgraded = func(string, time.Time) bool { return true } }
	for name, c := range map[string]struct {
		*sample
		want answer
	}{
		"it runs":                          {vm().at(1, incident.Crashed).with(func(s *sample) { s.Runs = true }), answer{}},
		"a person has stopped it":          {vm().at(1, incident.Stopped, incident.Vanished), left(asfound.Person)},
		"it obeys a late shutdown":         {vm().at(1, incident.StopFailed).at(9, incident.Vanished), left(asfound.Person)},
		"a person was before pxrun":        {vm().at(1, incident.Stopped).at(2, incident.StopNoted), left(asfound.Person)},
		"pxrun stops it after a boot":      {vm().at(1, incident.NodeBooted).at(2, incident.StopNoted, incident.Stopped), started(asfound.Pxrun)},
		"a person stops it again":          {vm().at(1, incident.StopNoted, incident.Stopped).at(5, incident.Started).at(6, incident.Stopped), left(asfound.Person)},
		"a person stops it after crash":    {vm().at(1, incident.Crashed).at(2, incident.Stopped), left(asfound.Person)},
		"it was removed":                   {vm().with(func(s *sample) { s.Gone = true }), left(asfound.Removed)},
		"it has powered itself off":        {vm().moved().at(2, incident.PoweredOff), left(asfound.PowerOff)},
		"a backup will restart it":         {vm().at(1, incident.Stopped).with(func(s *sample) { s.Task, s.Facts.Guest.Lock = "vzdump", "backup" }), left(asfound.Backup)},
		"a job reads it after its stop":    {vm().inBackup(false, true), left(asfound.Person)},
		"it dies after the job's restart":  {vm().inBackup(false, false), started(asfound.Crash)},
		"it is started, then terminated":   {vm().inBackup(true, true), started(asfound.Crash)},
		"a person's migration is running":  {ct().at(1, incident.Migrating).with(func(s *sample) { s.Task = "vzmigrate" }), left(asfound.Busy)},
		"its start after a crash hangs":    {vm().at(1, incident.Crashed, incident.Started).with(func(s *sample) { s.Task, s.Events[1].Done = "qmstart", false }), named(asfound.Busy)},
		"the site lets it stop":            {vm().at(1, incident.Crashed).with(func(s *sample) { s.Excuse = "may_stop" }), left(asfound.Crash)},
		"the run has not touched it":       {vm().at(1, incident.Crashed).with(func(s *sample) { s.Home = "" }), left(asfound.Crash)},
		"an incident names it":             {vm().at(1, incident.Crashed).with(func(s *sample) { s.Home, s.Named = "", true }), started(asfound.Crash)},
		"pxrun has stopped it":             {vm().at(1, incident.StopNoted, incident.Stopped), started(asfound.Pxrun)},
		"pxrun stopped it yesterday":       {vm().at(1, incident.StopNoted, incident.Stopped).with(nextDay), started(asfound.Pxrun)},
		"it went down with its node":       {vm().at(1, incident.NodeBooted), started(asfound.NodeDown)},
		"it has crashed":                   {vm().at(1, incident.Crashed), started(asfound.Crash)},
		"it crashed yesterday":             {vm().at(1, incident.Crashed).with(nextDay), named(asfound.Crash)},
		"pxrun's migration has failed":     {ct().at(1, incident.Migrating).with(func(s *sample) { s.Moves = true }), started(asfound.Migration)},
		"a person's migration failed":      {ct().at(1, incident.Migrating), named(asfound.Migration)},
		"it had ended before it moved":     {vm().moved().with(func(s *sample) { s.Events = s.Events[:1] }), named(asfound.Unknown)},
		"a job had ended before it moved":  {vm().at(-30, incident.Started).moved().with(func(s *sample) { s.Events = s.Events[:2] }), left(asfound.PowerOff)},
		"that job had run on the update":   {vm().at(-30, incident.Started).moved().with(func(s *sample) { s.Events = s.Events[:2] }).with(allUpgraded), named(asfound.Unknown)},
		"a person's restart has failed":    {ct().at(1, incident.Migrating).failsToStart(), named(asfound.Migration)},
		"it has failed on the update":      {ct().at(1, incident.Migrating).failsToStart().with(allUpgraded), started(asfound.Migration)},
		"its target's traces are unread":   {vm().moved().with(func(s *sample) { s.Events, s.Unread = s.Events[:1], "the task log" }), started(asfound.Migration)},
		"it is stopped again during a job": {vm().at(0, incident.Stopped).inBackupWithoutEnd(), left(asfound.Person)},
		"a container ends early":           {ct().moved().at(2, incident.Ended), started(asfound.EarlyEnd)},
		"it ends early, source unread":     {ct().moved().at(2, incident.Ended).with(func(s *sample) { s.Events = s.Events[1:] }), started(asfound.EarlyEnd)},
		"a container ends later":           {ct().moved().at(12, incident.Ended), left(asfound.PowerOff)},
		"a young container ends":           {ct().at(-30, incident.Started).moved().at(2, incident.Ended), left(asfound.PowerOff)},
		"an earlier upgrade has moved it":  {ct().at(-30, incident.Migrating, incident.Started).moved().at(2, incident.Ended), started(asfound.EarlyEnd)},
		"it has left in its first second":  {vm().at(0, incident.Migrating).with(func(s *sample) { s.Facts.Guest.Node = "b" }).at(0, incident.Started).at(1, incident.Crashed), started(asfound.Crash)},
		"a young service ends":             {ct().at(-30, incident.Started).moved().at(2, incident.Ended).with(func(s *sample) { s.Facts.Guest.OnBoot = true }), started(asfound.EarlyEnd)},
		"it was rebooted before the run":   {ct().at(-30, incident.Restarting, incident.Started).moved().at(2, incident.Ended), started(asfound.EarlyEnd)},
		"it ends at once":                  {ct().moved().endsAtOnce(), started(asfound.EarlyEnd)},
		"it ends at once on an old node":   {ct().moved().endsAtOnce().with(withoutUpdate), started(asfound.EarlyEnd)},
		"it ends later on an old node":     {ct().moved().at(2, incident.Ended).with(withoutUpdate), left(asfound.PowerOff)},
		"a young container ends at once":   {ct().at(-30, incident.Started).moved().endsAtOnce(), left(asfound.PowerOff)},
		"its new node does not answer":     {ct().at(1, incident.Migrating).at(2, incident.NodeBooted).with(func(s *sample) { s.Facts.Guest.Node, s.Unanswered = "b", true }), named(asfound.Offline)},
		"a rollback finds a service down":  {ct().at(30, incident.Ended).with(unseen).with(func(s *sample) { s.Facts.Guest.OnBoot = true }), started(asfound.Crash)},
		"it has ended after its move":      {ct().moved().at(5, incident.Ended).with(unseen), started(asfound.Crash)},
		"it has ended long after its move": {ct().moved().at(30, incident.Ended).with(unseen), left(asfound.PowerOff)},
		"a rollback finds a finished job":  {ct().at(1, incident.Started).moved().at(5, incident.Ended).with(unseen), left(asfound.PowerOff)},
		"an unmoved container ends":        {ct().at(2, incident.Ended), left(asfound.PowerOff)},
		"a restarted container ends":       {ct().moved().at(2, incident.Ended).at(3, incident.Started).at(4, incident.Ended).with(func(s *sample) { s.Retried = 1 }), started(asfound.Crash)},
		"another guest has its ID":         {vm().at(1, incident.StopNoted, incident.Stopped).at(2, incident.Destroyed), left(asfound.Removed)},
		"an error has paused it":           {vm().with(func(s *sample) { s.Runs, s.Facts.Guest.Status = true, "io-error" }), named(asfound.Paused)},
		"a migration has left it paused":   {vm().with(func(s *sample) { s.Runs, s.Facts.Guest.Status, s.Facts.Guest.Lock = true, "paused", "migrate" }), named(asfound.Paused)},
		"its node is offline":              {vm().with(func(s *sample) { s.Silent = true }), named(asfound.Offline)},
		"the cause is unknown":             {vm().at(1, incident.Vanished), named(asfound.Unknown)},
		"that has already failed a run":    {vm().at(1, incident.Vanished).with(func(s *sample) { s.Reported = true }), left(asfound.Unknown)},
		"only the record has the cause":    {vm().with(func(s *sample) { s.Cause, s.Down, s.Judged = asfound.Crash, found.Unix()+60, found.Unix()+90 }), started(asfound.Crash)},
		"an event is newer than a cause":   {vm().at(5, incident.Stopped).with(func(s *sample) { s.Cause, s.Judged = asfound.Crash, found.Unix()+90 }), left(asfound.Person)},
	} {
		t.Run(name, func(t *testing.T) {
			v := c.judge()
			require.Equal(t, c.want, answer{v.Cause, v.Starts, v.Difference})
		})
	}
}

func TestAShutdownCountsIfItEndsAfterTheGuestWasFound(t *testing.T) {
	s := newSample(guest.CT).at(-1, incident.Stopped)
	require.Equal(t, asfound.Unknown, s.judge().Cause)
	s.Events[0].Until = found.Add(time.Second)
	require.Equal(t, asfound.Person, s.judge().Cause)
}

func TestRestartedContainerIsWatchedForItsLifeAndAMinute(t *testing.T) {
	s := newSample(guest.CT).moved().at(4, incident.Ended).at(5, incident.Started)
	s.Retried, s.Runs = 1, true
	require.Equal(t, found.Add(9*time.Minute), s.judge().WatchUntil)
}

func TestLivesOfDifferentLengthsNeedAThirdEnd(t *testing.T) {
	s := newSample(guest.CT).moved().at(2, incident.Ended).at(3, incident.Started).at(7, incident.Ended)
	s.Retried = 1
	v := s.judge()
	require.Equal(t, asfound.EarlyEnd, v.Cause)
	require.True(t, v.Starts)
	require.Zero(t, v.EndedAgain)

	s.at(8, incident.Started).Runs = true
	require.Equal(t, found.Add(13*time.Minute), s.judge().WatchUntil, "the longer life, and a minute")

	s.at(10, incident.Ended).Runs = false
	require.True(t, s.judge().WouldEndAgain())
}

func TestAMigrationDoesNotEndTheWatchOfAContainer(t *testing.T) {
	migratedAt := func(minute int) *sample {
		s := newSample(guest.CT).moved().at(4, incident.Ended).at(5, incident.Started).at(minute, incident.Migrating)
		s.Retried, s.Facts.Guest.Node, s.Upgraded = 1, "a", func(string, time.Time) bool { return true }
		return s.at(minute, incident.Started)
	}
	watched := migratedAt(6)
	watched.Runs = true
	require.Equal(t, found.Add(10*time.Minute), watched.judge().WatchUntil)
	require.True(t, migratedAt(6).at(9, incident.Ended).judge().WouldEndAgain())
	require.Equal(t, asfound.EarlyEnd, migratedAt(20).at(23, incident.Ended).judge().Cause, "it had outlived the watch")
}

func TestALifeWithoutTheUpdateClearsNoContainer(t *testing.T) {
	s := newSample(guest.CT).moved().at(4, incident.Ended).at(5, incident.Started).at(6, incident.Migrating)
	s.Retried, s.Runs, s.Facts.Guest.Node = 1, true, "a"
	require.Zero(t, s.at(6, incident.Started).judge().WatchUntil, "there is nothing to watch there")

	s.at(30, incident.Migrating).Facts.Guest.Node = "b"
	require.Equal(t, found.Add(34*time.Minute), s.at(30, incident.Started).judge().WatchUntil)

	s.at(33, incident.Ended).Runs = false
	require.True(t, s.judge().WouldEndAgain())
}

func TestARebootDoesNotEndTheWatchOfAContainer(t *testing.T) {
	s := newSample(guest.CT).moved().at(4, incident.Ended).at(5, incident.Started).at(6, incident.Restarting)
	s.Retried = 1
	for _, s.Runs = range []bool{true, false} {
		require.True(t, s.judge().WatchUntil.After(s.Now))
	}
	require.True(t, s.at(7, incident.Started).at(10, incident.Ended).judge().WouldEndAgain())
}

func TestAnEndWithoutTheUpdateDoesNotCountAgainstIt(t *testing.T) {
	s := newSample(guest.CT).at(1, incident.Started).endsAtOnce().at(2, incident.Started)
	s.Retried = 1
	s.at(2, incident.Migrating)
	s.Moves, s.Facts.Guest.Node = true, "b"
	require.Equal(t, asfound.EarlyEnd, s.at(3, incident.Started).at(4, incident.Ended).judge().Cause)
}

func TestASecondEndThatWasJudgedInItsOwnSecondStaysOne(t *testing.T) {
	s := newSample(guest.CT).moved().at(2, incident.Ended).at(3, incident.Started).at(4, incident.Ended)
	s.Retried = 1
	s.Cause, s.Down, s.Judged = asfound.Crash, found.Unix()+240, found.Unix()+240
	require.True(t, s.judge().WouldEndAgain())
}

func TestAMoveWithinOneSecondIsNoOutage(t *testing.T) {
	s := newSample(guest.CT)
	s.Facts.Guest.Node, s.Facts.Guest.Managed, s.Runs = "b", guest.Managed{State: "started"}, true
	s.at(1, incident.Started, incident.Stopped, incident.Migrating)
	s.Events[1].Node, s.Events[2].Node = "a", "a"
	require.Empty(t, s.judge().Outages)
}

func TestOnlyTheLockOfPxrunsEndedMigrationIsItsOwn(t *testing.T) {
	s := newSample(guest.VM)
	s.Facts.Guest.Lock = "migrate"
	require.False(t, s.judge().OwnLock)
	s.Moves = true
	require.False(t, s.judge().OwnLock, "pxrun has only planned the migration")
	require.True(t, s.at(1, incident.Migrating).judge().OwnLock)
	s.Task = "qmigrate on a"
	require.False(t, s.judge().OwnLock)
}

func TestHAMayRestartAVMBeforeItsCrashIsLogged(t *testing.T) {
	s := newSample(guest.VM).at(5, incident.Started, incident.Crashed).at(9, incident.Crashed).at(10, incident.Started)
	s.Runs = true
	minute := func(n int) time.Time { return found.Add(time.Duration(n) * time.Minute) }
	require.Equal(t, []verdict.Outage{
		{Cause: asfound.Crash, Node: "a", From: minute(5), Until: minute(5)}, {Cause: asfound.Crash, Node: "a", From: minute(9), Until: minute(10)},
	}, s.judge().Outages)
}
