package service

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"al.essio.dev/pkg/shellescape"
)

// Account is a user of this machine.
type Account struct {
	Name string `json:"name"`
	Home string `json:"home"`
}

// StateDir is the user's default state folder.
func (a Account) StateDir() string { return filepath.Join(a.Home, ".local", "state", "pxrun") }

const lookupWithin = 10 * time.Second

// Current is the user of this process.
func Current(ctx context.Context) (Account, error) { return Lookup(ctx, strconv.Itoa(os.Getuid())) }

// Lookup finds a user by name or number.
func Lookup(ctx context.Context, name string) (Account, error) {
	for _, find := range []func(string) (*user.User, error){user.Lookup, user.LookupId} {
		if u, err := find(name); err == nil {
			return Account{u.Username, u.HomeDir}, nil
		}
	}
	// A static program sees only /etc/passwd, not LDAP.
	ctx, cancel := context.WithTimeout(ctx, lookupWithin)
	defer cancel()
	out, err := exec.CommandContext(ctx, "getent", "passwd", "--", name).Output()
	if fields := strings.Split(string(out), ":"); err == nil && len(fields) == 7 {
		return Account{fields[0], fields[5]}, nil
	}
	return Account{}, fmt.Errorf("this machine has no user %q", name)
}

// command runs a program as cron would: as the user, without a terminal, and with next to no environment.
func (a Account) command(ctx context.Context, argv ...string) (*exec.Cmd, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = "/", []string{"HOME=" + a.Home, "LOGNAME=" + a.Name, "SHELL=/bin/sh", "PATH=/usr/bin:/bin"}
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setsid: true}, time.Second
	if me, err := Current(ctx); err != nil || me.Name == a.Name {
		return cmd, err
	}
	if os.Geteuid() != 0 {
		return nil, fmt.Errorf("only root can act as user %s: use sudo", a.Name)
	}
	var ids []uint32 // the user, the primary group, all groups
	for _, flag := range []string{"-u", "-g", "-G"} {
		out, err := exec.CommandContext(ctx, "id", flag, "--", a.Name).Output()
		if err != nil {
			return nil, fmt.Errorf("id %s: %w", a.Name, err)
		}
		for word := range strings.SplitSeq(strings.TrimSpace(string(out)), " ") {
			id, err := strconv.ParseUint(word, 10, 32)
			if err != nil {
				return nil, fmt.Errorf("id %s: %w", a.Name, err)
			}
			ids = append(ids, uint32(id))
		}
	}
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}
	return cmd, nil
}

// makeStateDir creates the state folder, which the sandbox cannot. It acts as the user: root must not follow a user's links.
func (s Spec) makeStateDir(ctx context.Context) error {
	cmd, err := s.User.command(ctx, "mkdir", "-p", "-m", "700", s.StateDir)
	if err != nil {
		return err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("user %s cannot create the state folder: %s (%w)\nChoose another folder with --state-dir, or run: %s", s.User.Name, bytes.TrimSpace(out), err,
			shellescape.QuoteCommand([]string{"install", "-d", "-m", "700", "-o", s.User.Name, s.StateDir}))
	}
	return nil
}
