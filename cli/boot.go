package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/service"
)

// afterBootFlag makes resume the command of a unit. An older pxrun may have written that, so it must not change.
const afterBootFlag = "after-boot"

// bootVariables are what a run keeps of the environment when it restarts its own machine. None holds a secret.
var bootVariables = []string{
	"HOME", "PATH", "USER", "LOGNAME", "SUDO_USER", "DOAS_USER", "LANG", "TZ", "XDG_CONFIG_HOME", "PXRUN_AGE_IDENTITY",
}

// nextBoot implements controller.Boot.
type nextBoot struct {
	a       *app
	network networkOptions
}

func (b nextBoot) environ() []string {
	return slices.DeleteFunc(slices.Clone(b.a.Environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return !slices.Contains(bootVariables, name)
	})
}

func (b nextBoot) with(m journal.Meta, f func(service.Resume) error) error {
	program, err := programPath()
	if err != nil {
		return err
	}
	state, err := b.a.stateDir()
	if err != nil {
		return err
	}
	return f(service.Resume{
		Run: m.ID, Argv: []string{program, "resume", m.ID, "--" + afterBootFlag, "--state-dir", state},
		Environ: b.environ(), Folder: m.Folder, Needs: slices.Concat(m.Files, m.VarFiles, controller.ScriptFiles(m), []string{state}),
	})
}

func (b nextBoot) Check(m journal.Meta) error   { return b.with(m, b.a.Boot.Check) }
func (b nextBoot) Install(m journal.Meta) error { return b.with(m, b.a.Boot.Install) }
func (b nextBoot) Remove(run string) error      { return b.a.Boot.Remove(run) }

func (b nextBoot) Controller() *controller.Controller {
	later := &app{Streams: b.a.Streams, global: b.a.global, logger: b.a.logger, logSecrets: b.a.logSecrets}
	later.Environ, later.InTerminal = b.environ(), false
	c := later.controller(b.network)
	c.Secrets = &b.a.secrets
	return c
}

// resumeAfterBoot is the process of the unit. Like a detached one, it heeds "pxrun approve" and "pxrun runs cancel".
func (a *app) resumeAfterBoot(ctx context.Context, o networkOptions, run string) error {
	ctx, signals, stop := twoStage(ctx, a.Streams)
	defer stop()
	signals.HandsOver.Store(true)
	c := a.controller(o)
	c.Detach = func(*journal.Run) error { return nil }
	return c.ResumeAfterBoot(ctx, run, signals)
}

// underSystemd reports whether this process belongs to a service.
func (a *app) underSystemd() bool { return a.Env("INVOCATION_ID") != "" }
