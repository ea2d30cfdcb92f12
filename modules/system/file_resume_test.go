package system_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// withRepairedFiles returns a lab host with the local file x and the shared file nas/x.
func withRepairedFiles(t *testing.T) scratch {
	t.Helper()
	m := machine.New(machine.Options{Name: "pve1", Seed: 1})
	t.Cleanup(func() { m.Close() })
	s := scratch{testkit.NewTarget(t, "pve1", simulated{m}), t, "/srv"}
	s.sh("mkdir nas; mount -t nfs nas:/export /srv/nas; echo repaired >x; echo repaired >nas/x")
	return s
}

func (s scratch) resumeTask(task, begun string) error {
	name, args, _ := strings.Cut(task, " ")
	target := s.Target
	target.Begun = []string{begun}
	m := get(s.t, name)
	changes, err := m.Plan(s.t.Context(), target, testkit.Args(s.t, m, s.args(args)))
	require.NoError(s.t, err)
	require.NotEmpty(s.t, changes)
	for _, change := range changes {
		if err := change.Apply(s.t.Context(), target); err != nil {
			return err
		}
	}
	return nil
}

func TestAResumeSavesAFileThatItWritesAgain(t *testing.T) {
	const content = `content = "new"`
	for name, tt := range map[string]struct{ task, begun, saved string }{
		"file":          {fileAt("x", content), "pve1//srv/x", "repaired"},
		"loop":          {fileAt("x", content), "pve1//srv/x[a]", "repaired"},
		"line":          {lineAt("x", `line = "new" | match = "rep"`), "pve1//srv/x", "repaired"},
		"link":          {link("x", "y") + " | force = true", "pve1//srv/x", "repaired"},
		"tree":          {fileAt("", sourceTree(t, "echo new >x")), "pve1//srv/x", "repaired"},
		"shared":        {fileAt("nas/x", content), "pve2//srv/nas/x", "repaired"},
		"other host":    {fileAt("x", content), "pve2//srv/x", ""},
		"other file":    {fileAt("x", content), "pve1//srv/xy", ""},
		"mode":          {fileAt("x", `mode = "0600"`), "pve1//srv/x", ""},
		"removal":       {remove("x"), "pve1//srv/x", "repaired"},
		"first removal": {remove("x"), "pve1//srv/y", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := withRepairedFiles(t)
			require.NoError(t, s.resumeTask(tt.task, tt.begun))
			require.Equal(t, tt.saved, s.sh("cat /var/backups/pxrun/resume.*/x || true"))
		})
	}
}

func TestAResumeLeavesAFileThatItCannotSave(t *testing.T) {
	s := withRepairedFiles(t)
	s.sh("mkdir -p /var/backups; touch /var/backups/pxrun")
	require.Error(t, s.resumeTask(fileAt("x", `content = "new"`), "pve1//srv/x"))
	require.Equal(t, "repaired", s.sh("cat x"))
}

func TestScenarioAResumeOverwritesALargeFileOnlyWithABackup(t *testing.T) {
	s := withRepairedFiles(t)
	s.sh("truncate -s 70000000 x")
	require.Error(t, s.resumeTask(fileAt("x", `content = "new"`), "pve1//srv/x"))
	require.Equal(t, "70000000", s.sh("stat -c %s x"))

	require.NoError(t, s.resumeTask(fileAt("x", `content = "new" | backup = true`), "pve1//srv/x"))
	require.Equal(t, "new", s.sh("cat x"))
	require.Equal(t, "70000000", s.sh("stat -c %s x.pxrun~"))
}

func TestAResumeSavesATreeThatItRemovesAgain(t *testing.T) {
	s := withRepairedFiles(t)
	s.sh("mkdir -p tree/sub; mv x tree/sub")
	require.NoError(t, s.resumeTask(remove("tree")+" | recursive = true", "pve1//srv/tree"))
	require.Equal(t, "repaired", s.sh("test ! -e tree && cat /var/backups/pxrun/resume.*/tree/sub/x"))
}

func TestAResumeDoesNotRemoveAgainWhatItCannotSave(t *testing.T) {
	for _, obstacle := range []string{"truncate -s 70000000 x tree/x", "mkdir -p /var/backups; touch /var/backups/pxrun"} {
		s := withRepairedFiles(t)
		s.sh("mkdir tree; cp x tree; " + obstacle)
		require.Error(t, s.resumeTask(remove("x"), "pve1//srv/x"))
		require.Error(t, s.resumeTask(remove("tree")+" | recursive = true", "pve1//srv/tree"))
		require.Equal(t, "tree/x\nx", s.sh("ls tree/x x"))
	}
}

func TestAResumeSavesOldDataThatAppearsAtAnAbsentPath(t *testing.T) {
	for appearance, saved := range map[string]string{"ln -s nas current": "repaired", "mkdir current; echo secret >current/x": ""} {
		synctest.Test(t, func(t *testing.T) {
			s := withRepairedFiles(t)
			s.sh("sleep 5")
			target := s.Target
			target.Begun = []string{"pve1//srv/current/x"}
			m := get(t, "file")
			args := testkit.Args(t, m, s.args(strings.TrimPrefix(remove("current/x"), "file ")))
			changes, err := m.Plan(t.Context(), target, args)
			require.NoError(t, err)
			require.Empty(t, changes)

			s.sh(appearance)
			changes, err = m.Plan(t.Context(), target, args)
			require.NoError(t, err)
			require.NoError(t, changes[0].Apply(t.Context(), target))
			require.Equal(t, saved, s.sh("test ! -e current/x && { cat /var/backups/pxrun/resume.*/x 2>/dev/null || true; }"))
		})
	}
}
