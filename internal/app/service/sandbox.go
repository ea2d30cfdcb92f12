package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// trialText turns a copy of the service into one that runs another command once. Its ExecStart ignores failure, which would set
// off an admin's OnFailure.
const trialText = `
[Unit]
RefuseManualStart=no
CollectMode=inactive-or-failed
[Service]
ExecStart=
ExecStartPost=
ExecStopPost=
ExecStart=%s
RemainAfterExit=yes
TimeoutStopSec=10s
StandardOutput=file:%[2]s/out
StandardError=file:%[2]s/err
`

// firstSetupStatus is the lowest of the exit codes with which systemd says that it could not start a program.
const firstSetupStatus = 200

// RunInSandbox runs "pxrun schedule WORDS" in a temporary copy of the service, with its drop-ins, and returns the exit code.
func RunInSandbox(ctx context.Context, s Spec, words []string, stdout, stderr io.Writer) (status int, err error) {
	text, err := withDropIns(s.Service())
	if err = cmp.Or(err, s.findFiles(), s.makeStateDir(ctx)); err != nil {
		return 0, err
	}
	dir, err := os.MkdirTemp("/run", namePrefix+"check-")
	if err != nil {
		return 0, err
	}
	unit := filepath.Base(dir) + ".service"
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		_, failed := systemctl(ctx, "stop", unit)
		err = cmp.Or(err, failed, os.Remove(filepath.Join(runtimeDir, unit)), os.RemoveAll(dir))
	}()
	text += fmt.Sprintf(trialText, execLine("-", s.command(words...)), dir)
	if err := os.WriteFile(filepath.Join(runtimeDir, unit), []byte(text), 0o600); err != nil {
		return 0, err
	}
	if _, err := systemctl(ctx, "start", unit); err != nil {
		return 0, err
	}
	code, err := systemctl(ctx, "show", "--value", "-p", "ExecMainStatus", unit)
	if err != nil {
		return 0, err
	}
	out, _ := os.ReadFile(filepath.Join(dir, "out")) // missing if it never started
	complaints, _ := os.ReadFile(filepath.Join(dir, "err"))
	if status, err = strconv.Atoi(code); err != nil || status >= firstSetupStatus || len(out)+len(complaints) == 0 {
		return 0, fmt.Errorf("the service cannot start: %s\nSee: journalctl -u %s", s.setupFailure(status), unit)
	}
	_, err = stdout.Write(out)
	_, failed := stderr.Write(complaints)
	return status, errors.Join(err, failed)
}

// setupFailure explains the codes of systemd.exec(5).
func (s Spec) setupFailure(status int) string {
	switch status {
	case 0, 203:
		return fmt.Sprintf("user %s cannot run %s in the sandbox. Install pxrun in /usr/local/bin", s.User.Name, s.Program)
	case 226:
		return "systemd cannot set up the sandbox. If this machine is a container, enable its nesting feature. Alternatively, use --cron"
	case 243:
		return "systemd cannot load a credential. An encrypted credential must be created on this machine, with systemd-creds encrypt --name=NAME"
	default:
		return "the process exited with status " + strconv.Itoa(status)
	}
}

// findFiles names a missing file, which systemd tells only its journal.
func (s Spec) findFiles() error {
	for name, c := range s.Credentials {
		if _, err := os.Stat(c.File); err != nil {
			return fmt.Errorf("credential %s: %w", name, err)
		}
	}
	if _, err := os.Stat(s.EnvFile); err != nil && s.EnvFile != "" {
		return fmt.Errorf("environment file: %w", err)
	}
	return nil
}

// withDropIns appends what "systemctl edit" has added to a unit.
func withDropIns(u Unit) (string, error) {
	files, err := filepath.Glob(filepath.Join(UnitDir, u.Name+".d", "*.conf"))
	for _, file := range files {
		text, failed := os.ReadFile(file)
		u.Text, err = u.Text+"\n"+string(text), errors.Join(err, failed)
	}
	return u.Text, err
}
