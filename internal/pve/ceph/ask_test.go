package ceph

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// askStandIn runs the program with testdata/rados.py as its library. Both of its streams share a pipe, as in a frame.
func askStandIn(t *testing.T, fault string, questions ...Question) (Answers, int) {
	t.Helper()
	if _, err := os.Stat("/usr/bin/python3"); err != nil {
		t.Skip("needs Debian's python3")
	}
	command := exec.CommandContext(t.Context(), "sh", "-c", strings.Replace(Script(5, questions...), "-IB", "-B", 1))
	command.Env = []string{"PYTHONPATH=testdata", "CEPH=" + fault}
	out, _ := command.CombinedOutput()
	return ParseAnswers(string(out)), command.ProcessState.ExitCode()
}

func TestARefusalAnErrorAndALateAnswerDiffer(t *testing.T) {
	t.Parallel()
	answers, exit := askStandIn(t, "no manager", AskStop("osd", "osd", "1"), AskStop("mon", "mon", "a"), AskStop("mds", "mds", "a"), Ask("status", "status"))
	require.Zero(t, exit)
	assert.True(t, answers["osd"].Hung())
	assert.False(t, RefusesStop(answers.Failure("osd")))
	assert.True(t, RefusesStop(answers.Failure("mon")))
	assert.Equal(t, 13, answers["mds"].RC)
	assert.False(t, RefusesStop(answers.Failure("mds")))
	assert.JSONEq(t, `{"prefix":"status","format":"json"}`, answers.Text("status"))
}

func TestAnOSDWithDataIsNotSafeToDestroy(t *testing.T) {
	t.Parallel()
	_, exit := askStandIn(t, "", Question{Prefix: "osd safe-to-destroy", IDs: []string{"1"}})
	assert.Equal(t, 16, exit)
}

func TestANewManagerIsAskedAgain(t *testing.T) {
	t.Parallel()
	answers, _ := askStandIn(t, "", AskStop("osd", "osd", "1"))
	assert.Empty(t, answers.Failure("osd"))
}

func TestWithoutAConnectionEveryQuestionFails(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"no key", "no quorum"} {
		answers, exit := askStandIn(t, fault, Ask("", "status"), Ask("versions", "versions"))
		assert.Equal(t, 1, exit, fault)
		assert.Equal(t, 1, answers["versions"].RC, fault)
	}
}

func TestALongAnswerIsWholeAndAFilteredOneHasOnlyItsMatches(t *testing.T) {
	t.Parallel()
	secret := Question{Name: "store", Prefix: "config-key dump", Key: "name1 secret name2", Keep: `name\d`}
	answers, _ := askStandIn(t, "", Ask("dump", "osd dump"), secret)
	assert.Len(t, answers.Text("dump"), 1_000_000)
	assert.Equal(t, "name1\nname2", answers.Text("store"))
}
