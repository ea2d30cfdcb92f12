package members_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/stretchr/testify/require"
)

const (
	upid     = "UPID:pve2:00000A1B:0001E240:6930F000:srvreload:networking:root@pam:"
	taskPath = "pvesh get /nodes/pve2/tasks/" + upid
	taskLook = " (on pve2: pvenode task log " + upid + ")"
)

// callTask makes a call that finds a lock taken, and then starts a task with these states and this log.
func callTask(t *testing.T, log string, states ...testkit.Reply) (*testkit.Target, error) {
	t.Helper()
	conn := testkit.NewConn(t, "pve1").
		On("pvesh set /nodes/pve2/network --output-format json",
			testkit.Reply{Exit: 255, Stderr: "cfs-lock 'x' error: got lock request timeout\n"},
			testkit.Reply{Stdout: "reloading\n\"" + upid + "\"\n"}).
		On(taskPath+"/status --output-format json", states...)
	if log != "" {
		conn.On(taskPath+"/log --limit 0 --output-format json", testkit.Reply{Stdout: log})
	}
	target := testkit.NewTarget(t, "pve1", conn)
	var answer string
	c := api.Call{Method: http.MethodPut, Path: "/nodes/pve2/network", Timeout: time.Minute}
	err := members.Call(t.Context(), target, "pve1", c, &answer)
	require.Equal(t, upid, answer)
	return target, err
}

var running = testkit.Reply{Stdout: `{"status":"running"}`}

func ended(exit string) testkit.Reply {
	return testkit.Reply{Stdout: `{"status":"stopped","exitstatus":"` + exit + `"}`}
}

func TestACallWaitsForItsTask(t *testing.T) {
	_, err := callTask(t, "", running, testkit.Reply{Exit: 111, Stderr: "Connection refused\n"}, ended("OK"))
	require.NoError(t, err)

	_, err = callTask(t, "", running)
	require.ErrorContains(t, err, "the task is still running")
}

func TestAFailedTaskFailsTheCallWithTheEndOfItsLog(t *testing.T) {
	log := `[{"t":"1"},{"t":"2"},{"t":"3"},{"t":"4"},{"t":"5"},{"t":"no such port"},{"t":""},{"t":"TASK ERROR: exit code 1"}]`
	_, err := callTask(t, log, ended("exit code 1"))
	require.EqualError(t, err, "pve1: PUT /nodes/pve2/network: the task failed: exit code 1; log: 2; 3; 4; 5; no such port"+taskLook)
	require.True(t, api.Says(err, "no such port"))
}

func TestATaskWithWarningsWarns(t *testing.T) {
	target, err := callTask(t, `[{"t":"WARN: no carrier"},{"t":"done"},{"t":"TASK WARNINGS: 1"}]`, ended("WARNINGS: 1"))
	require.NoError(t, err)
	require.Len(t, target.Warnings(), 1)
	require.Contains(t, target.Warnings()[0], "the task ended with WARNINGS: 1; log: WARN: no carrier"+taskLook)
}

func TestACallWhoseTaskDidNotStartIsRepeated(t *testing.T) {
	conn := testkit.NewConn(t, "pve1").
		On("pvesh set /nodes/pve2/network --output-format json",
			testkit.Reply{Exit: 255, Stderr: "got no worker upid - start worker failed\n"},
			testkit.Reply{Stdout: `"` + upid + `"`}).
		On(taskPath+"/status --output-format json", ended("OK"))
	c := api.Call{Method: http.MethodPut, Path: "/nodes/pve2/network"}
	var answer string
	require.NoError(t, members.Call(t.Context(), testkit.NewTarget(t, "pve1", conn), "pve1", c, &answer))
	require.Equal(t, upid, answer)
}
