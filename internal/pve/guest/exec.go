package guest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// toolMargin is the time that qm gets beyond the command's own, so that it can report a timeout itself.
const toolMargin = 20 * time.Second

var errTruncated = errors.New("the command's output exceeds the size limit")

// Exec runs a command inside a guest; conn leads to its node. The error is nil whenever the command ran to its end.
func Exec(ctx context.Context, conn transport.Conn, d Detail, c transport.Command) (transport.Result, error) {
	inner := c.Argv
	if c.Script != "" {
		inner, c.Script = []string{"/bin/sh", "-c", c.Script}, ""
	}
	c.Argv = d.command("exec")
	if d.Kind == VM {
		c.Argv = []string{"qm", "guest", "exec", strconv.Itoa(d.ID), "--timeout", strconv.Itoa(max(int(c.Timeout.Seconds()), 1))}
		if len(c.Stdin) > 0 {
			c.Argv = append(c.Argv, "--pass-stdin", "1")
		}
		c.Timeout += toolMargin
	}
	c.Argv = append(append(c.Argv, "--"), inner...)
	r, err := conn.Run(ctx, c)
	switch {
	case err != nil:
		return r, err
	case d.Kind == CT:
		return r, nil
	case r.Exit != 0:
		return r, fmt.Errorf("qm guest exec: exit %d: %s", r.Exit, strings.TrimSpace(string(r.Stderr)))
	}
	return ParseAgentResult(r.Stdout)
}

// ParseAgentResult reads the output of qm guest exec, which exits with 0 however the command ended.
func ParseAgentResult(out []byte) (transport.Result, error) {
	var a struct {
		PID, Exited, Signal int
		ExitCode            *int
		Out                 string `json:"out-data"`
		Err                 string `json:"err-data"`
		OutCut              int    `json:"out-truncated"`
		ErrCut              int    `json:"err-truncated"`
	}
	if err := json.Unmarshal(out, &a); err != nil {
		return transport.Result{}, fmt.Errorf("unexpected response from the guest agent: %w", err)
	}
	r := transport.Result{Stdout: agentBytes(a.Out), Stderr: agentBytes(a.Err), Exit: 128 + a.Signal}
	switch {
	case a.Exited == 0:
		return r, fmt.Errorf("the command timed out and is still running in the guest as process %d", a.PID)
	case a.OutCut != 0 || a.ErrCut != 0:
		return r, errTruncated
	case a.ExitCode != nil:
		r.Exit = *a.ExitCode
	}
	return r, nil
}

// agentBytes undoes qm's encoding of each byte as a character (qemu-server 9.2.6, CLI/qm.pm, print_agent_result).
func agentBytes(text string) []byte {
	raw := make([]byte, 0, len(text))
	for _, r := range text {
		if r > unicode.MaxLatin1 {
			return []byte(text)
		}
		raw = append(raw, byte(r&0xff))
	}
	if !utf8.Valid(raw) {
		return []byte(text)
	}
	return raw
}
