package patch

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestRealApkWithOpenRC(t *testing.T) {
	for _, release := range []string{"apk2", "apk3"} {
		t.Run(release, func(t *testing.T) {
			recorded := func(name string) transport.Result { return recordedAnswer(t, release+"/"+name) }
			state := func(name string) State { return recordedState(t, release+"/"+name) }
			installation := func(name string) Installation { return recordedInstallation(t, release+"/"+name) }
			update := func(name string) Package { return Package{Name: name, From: "1.0-r0", To: "1.1-r0"} }
			updates := []Package{{Name: "libtool", To: "1.0-r0"}, update("tool")}
			require.Equal(t, Pending{Updates: updates, Held: []Package{update("my-agent"), update("pinned")}}, state("refresh").Pending)
			require.False(t, state("refresh").KnowsSecurity)
			require.Zero(t, state("tagged").Pending, "a version in @edge is no update")
			require.Equal(t, Unresolved, ReasonOf(state("missing-dependency").Shortfall()))
			require.Equal(t, DownloadFailed, ReasonOf(ParseDownload(recorded("missing-archive"))))
			s, err := ParseState(recorded("dead-repository"), "RUN")
			require.Equal(t, DeadRepository, ReasonOf(err))
			require.NotNil(t, s.Unreadable)

			job := installation("installed")
			require.NoError(t, job.Failure)
			require.Equal(t, updates, job.Packages)
			require.False(t, job.Disturbed())

			job = installation("failed-script")
			require.ErrorIs(t, job.Failure, ErrBroken)
			require.Equal(t, Services{
				"db": {Phase: Failed, Enabled: true}, "web": {Phase: Active, Restarts: 1, Enabled: true}, "off": {Enabled: true}, "job": {Phase: Active},
			}, job.Now)
			require.Equal(t, []string{"tool"}, state("broken").Unfinished)
			require.True(t, state("broken").Current, "the simulation exits with 1 because of the broken package")

			job = installation("repaired")
			require.NoError(t, job.Failure)
			require.Empty(t, job.Unfinished)
			require.ErrorIs(t, new(Watch).Judge(job.Observation, time.Now()), ErrBroken, "db is still down")
		})
	}
}

func FuzzAnswers(f *testing.F) {
	names, err := filepath.Glob("testdata/*/*.txt")
	require.NoError(f, err)
	for _, name := range names {
		text, err := os.ReadFile(name)
		require.NoError(f, err)
		f.Add(text)
	}
	f.Add(answerOf("apt", "lists", "5", "packages-exit", "0", "plan", "Inst a [1] (2 Debian [all])\n1 upgraded, 0 newly installed, 0 to remove", "plan-exit", "0").Stdout)
	f.Add(answerOf("dnf", "lists", "5", "packages-exit", "0", "upgradable-exit", "0", "plan", "Upgrading:\n a noarch 2-1 own 5 k", "plan-exit", "0").Stdout)
	f.Fuzz(func(t *testing.T, text []byte) {
		r := transport.Result{Stdout: text}
		if s, _ := ParseState(r, "RUN"); s.Current {
			require.Nil(t, s.Unreadable)
		}
		if job, err := ParseInstallation(r); err == nil && job.Ended {
			require.False(t, job.Changed && ReasonOf(job.Failure) != "", "an obstacle means that nothing has changed")
			_ = new(Watch).Judge(job.Observation, time.Now())
		}
	})
}
