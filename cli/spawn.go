package cli

import (
	"context"
	"os"
	"os/exec"
	"syscall"
)

// maxLogSize is the size at which the log of a spawned process is set aside, in the place of the one before.
const maxLogSize = 1 << 20

// spawnSelf implements Streams.Spawn. It starts the program that is installed now, which may be newer than this process.
func spawnSelf(args []string, log string) (wait func() error, err error) {
	program, err := programPath()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(context.Background(), program, args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if log != "" {
		if info, err := os.Stat(log); err == nil && info.Size() > maxLogSize {
			_ = os.Rename(log, log+".1") // else it only grows
		}
		f, err := os.OpenFile(log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // only the child writes
		cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = f, f, &syscall.SysProcAttr{Setsid: true}
	}
	return cmd.Wait, cmd.Start()
}
