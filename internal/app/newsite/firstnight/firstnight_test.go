package firstnight

import (
	"io"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/stretchr/testify/require"
)

// withContainer is a cluster that is ready once its container, which auto refuses, has a policy of its own.
func withContainer(s Settings) readiness.Readiness {
	if policy := s.guests[108].policy; policy == "restart_container" || policy == shutdown {
		return readiness.Readiness{State: readiness.Ready}
	}
	choices := []module.Choice{{Text: "guests", Kind: "restart_container", Preferred: true}, {Text: "guests", Kind: shutdown}}
	return readiness.Readiness{State: readiness.Blocked, Problems: module.Refusals{{Guest: "ct 108 (dns)", Problem: "guest:ct108", Choices: choices}}}
}

func TestTheAnswerDecidesThePolicy(t *testing.T) {
	for typed, want := range map[string]string{
		",": `"108" = "restart_container"`, "a": `"108" = "restart_container"`,
		",9,what,2": `"108" = "shutdown"`, "2,block": `(?s)"108" = "block".*would be refused: guest:ct108`,
	} {
		answers := strings.Split(typed, ",")
		settings, notes, err := Choose(withContainer, func(string) (string, error) {
			next := answers[0]
			answers = answers[1:]
			return next, nil
		})
		require.NoError(t, err)
		require.Regexp(t, want, settings.HCL()+strings.Join(notes, "\n"))
	}
}

// withDevices is a cluster with two VMs that cannot migrate. HA manages vm 201, so auto refuses it.
func withDevices(s Settings) readiness.Readiness {
	choices := []module.Choice{{Text: "policy", Kind: auto, Preferred: true}, {Text: "guests", Kind: shutdown}}
	answer := readiness.Readiness{State: readiness.Ready, Shutdowns: map[int]string{200: "vm 200\nCause: usb0"}}
	if !s.auto && s.guests[200].policy == "" {
		answer = answer.With(&module.Refusal{Guest: "vm 200", Problem: "guest:vm200", Choices: choices})
	}
	if s.guests[201].policy == "" {
		answer = answer.With(&module.Refusal{Guest: "vm 201", Problem: "guest:vm201", Fix: "add a rule", Choices: choices})
	}
	return answer
}

func TestOnlyTheGuestsThatAutoRefusesAreListed(t *testing.T) {
	settings, notes, err := Choose(withDevices, nil)
	require.NoError(t, err)
	require.True(t, settings.auto)
	require.Len(t, settings.guests, 1)
	require.Equal(t, shutdown, settings.guests[201].policy)
	for _, text := range []string{settings.HCL(), strings.Join(notes, "\n")} {
		require.Contains(t, text, "vm 200. Cause: usb0")
		require.Contains(t, text, "add a rule")
	}
}

func TestAutoCanBeDeclined(t *testing.T) {
	answers := []string{byID, "", ""}
	settings, _, err := Choose(withDevices, func(string) (string, error) {
		next := answers[0]
		answers = answers[1:]
		return next, nil
	})
	require.NoError(t, err)
	require.False(t, settings.auto)
	require.Len(t, settings.guests, 2)
}

func TestAClosedTerminalIsNoConsent(t *testing.T) {
	_, _, err := Choose(withContainer, func(string) (string, error) { return "", io.EOF })
	require.ErrorIs(t, err, io.EOF)
}

// withServer is a cluster whose container serves the storage of vm 201.
func withServer(s Settings) readiness.Readiness {
	answer := withContainer(s)
	if s.guests[108].policy == shutdown && s.guests[201].policy == shutdown {
		return answer
	}
	choices := []module.Choice{{
		Text: "guests", Kind: shutdown, Preferred: true, Arguments: `guests={ "201" = "shutdown", "108" = "shutdown" }`,
	}}
	answer.State = readiness.Blocked
	answer.Problems = append(answer.Problems, &module.Refusal{Problem: "infrastructure:ct108:clients", Choices: choices})
	return answer
}

func TestClientsStopWithTheirServerUnlessDeclined(t *testing.T) {
	for typed, want := range map[string]string{
		"a": readiness.Ready, ",2,1": readiness.Ready, ",1,block": readiness.Blocked, ",block": readiness.Blocked,
	} {
		answers := strings.Split(typed, ",")
		settings, notes, err := Choose(withServer, func(string) (string, error) {
			next := answers[0]
			answers = answers[1:]
			return next, nil
		})
		require.NoError(t, err)
		require.Equal(t, want, withServer(settings).State, typed)
		require.Equal(t, 1, strings.Count(strings.Join(notes, "\n"), "policy of ct 108"), typed)
	}
}

func TestARouterGoesDownWithItsNode(t *testing.T) {
	choices := []module.Choice{{Text: "guests", Kind: leave, Preferred: true}}
	lockout := &module.Refusal{Problem: "infrastructure:ct108:access", Choices: choices}
	for _, knownAtOnce := range []bool{true, false} {
		settings, notes, err := Choose(func(s Settings) readiness.Readiness {
			if s.guests[108].policy == leave {
				return readiness.Readiness{State: readiness.Ready}
			}
			problems := withContainer(s).Problems
			if knownAtOnce || len(problems) == 0 {
				problems = append(problems, lockout)
			}
			return readiness.Readiness{State: readiness.Blocked, Problems: problems}
		}, nil)
		require.NoError(t, err)
		require.Contains(t, settings.HCL(), `"108" = "leave"`)
		require.Len(t, notes, 2, "one for auto, and one for the router")
	}
}

func TestATemporaryProblemGetsNoPolicy(t *testing.T) {
	settings, _, err := Choose(func(s Settings) readiness.Readiness {
		answer := withContainer(s)
		answer.NeedNoPolicy = answer.Names()
		return answer
	}, nil)
	require.NoError(t, err)
	require.Empty(t, settings.guests)
	require.False(t, settings.auto)
}
