package system

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/internal/login"
)

// addedContent is the text that the task puts into the file.
func (a lineArgs) addedContent(t module.Target) content {
	if a.Ensure == "absent" {
		return content{}
	}
	text := a.Line.Reveal() + a.Block.Reveal() + a.Replace.Reveal()
	isSecret := a.Line.Sensitive() || a.Block.Sensitive() || a.Replace.Sensitive() || t.Output().Secrets().PrivateFileIn(text) != ""
	return content{given: text != "", secret: isSecret, text: []byte(text)}.classified(t)
}

// mayExpose reports whether an edit adds a secret although the task does not say whether others may read the file.
func (a lineArgs) mayExpose(e edit) bool { return e.confidential && !a.Mode.decidesOnOthers() }

// addPermissions tells an edit who may read its result. The edit sets the task's mode in the same step as the text.
func (a lineArgs) addPermissions(ctx context.Context, t module.Target, e *edit, have textFile) error {
	added := a.addedContent(t)
	e.confidential = added.isConfidential()
	if a.mayExpose(*e) && !have.exists {
		e.refuseLateFile = func(ctx context.Context, t module.Target, late textFile) error {
			_, err := refuseExposure(ctx, t, late.path, late.shared)
			return err
		}
	}
	if a.Mode != "" && onPmxcfs(have.path) {
		return fmt.Errorf("%s leads to %s, whose mode cannot be set", a.Path, have.path)
	}
	e.mode, e.statedMode = a.Mode.bits(), a.Mode
	if !a.Mode.isSymbolic() {
		return nil
	}
	file := a.modeTask(have.path)
	now, err := readState(ctx, t, file.probe())
	e.mode = file.modeFor(now.afterPlanned(t, file.Path), added).bits()
	return err
}

// planMode plans the mode of a file whose text needs no edit. It creates no file.
func (a lineArgs) planMode(ctx context.Context, t module.Target, logins *login.Guard, realPath string) ([]module.Change, error) {
	file := a.modeTask(realPath)
	now, err := readState(ctx, t, file.probe())
	if err != nil || now.afterPlanned(t, file.Path).kind != "file" {
		return nil, err
	}
	return file.planPath(ctx, t, logins, now, content{})
}

func (a lineArgs) modeTask(realPath string) fileArgs {
	return fileArgs{Path: realPath, State: "file", Mode: a.Mode}
}
