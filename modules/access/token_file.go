package access

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/renameio/v2"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"golang.org/x/sys/unix"
)

// secretFile is what lies at the path for a secret. The zero value is no file.
type secretFile struct {
	text secret.String
	mode fs.FileMode
}

func (f secretFile) holds(value secret.String) bool {
	return !value.Empty() && f.text.Reveal() == value.Reveal()
}

func inspect(path string) (secretFile, error) {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return secretFile{}, nil
	case err != nil:
		return secretFile{}, err
	case !info.Mode().IsRegular():
		return secretFile{}, fmt.Errorf("%s is not a regular file", path)
	case info.Size() > 4096:
		return secretFile{}, fmt.Errorf("%s is too large to be a secret file", path)
	}
	text, err := os.ReadFile(path)
	return secretFile{secret.New(strings.TrimSpace(string(text))), info.Mode().Perm()}, err
}

// fileID leaves the path out: its spelling depends on the folder in which pxrun is started.
func fileID(a tokenArgs) string { return "api_token_file/" + a.ID }

// filePath is the Intent of a change of a secret's file.
type filePath string

func pathOf(a tokenArgs) filePath {
	path, err := filepath.Abs(string(a.SecretFile))
	if err != nil {
		return filePath(a.SecretFile)
	}
	return filePath(path)
}

// planFile writes the secret to its file. It destroys no other secret, such as that of another token or cluster.
func planFile(s *reconcile.Session, a tokenArgs, current secret.String, rotates bool) ([]module.Change, error) {
	path := string(a.SecretFile)
	if path == "" {
		return nil, nil
	}
	if s.Target.Outside().LeaveOut("write the secret of API token " + a.ID + " to " + path) {
		s.Target.Warn(s.Node, "a rehearsal neither checks nor writes "+path)
		return nil, nil
	}
	file, err := inspect(path)
	if err == nil && !rotates && file.holds(current) && file.mode&0o077 == 0 {
		return nil, nil
	}
	if dir := filepath.Dir(path); err == nil {
		if err = unix.Access(dir, unix.W_OK|unix.X_OK); err != nil {
			err = fmt.Errorf("the folder %s: %w", dir, err)
		}
	}
	if err != nil {
		return nil, s.Refuse(err.Error(), "a file that can be written", "create the folder, or correct secret_file")
	}
	var last module.Action
	for earlier, other := range forecast.Each[filePath](forecast.Of(forecast.After(s.Target, forecast.Beside(s.Target)))) {
		if other == pathOf(a) {
			last = earlier.Action
		}
	}
	if last == module.Delete {
		file = secretFile{}
	} else if last != "" {
		return nil, s.Refuse("an earlier task writes "+path+" too", "a separate file for each token", "correct secret_file")
	}
	node := s.Node
	c := module.Change{
		ID: fileID(a), Host: node, Action: module.Update, Setting: true, Predicted: s.Forecast, Intent: pathOf(a),
		Summary: fmt.Sprintf("write the secret of API token %s to %s, with mode 0600", a.ID, pathOf(a)), // A saved plan must read the same from any folder.
		Apply:   func(ctx context.Context, t module.Target) error { return writeFile(ctx, t, node, a) },
	}
	if !file.text.Empty() && !file.holds(current) {
		if !a.ReplaceFile && !s.Target.Situation().Comparing { // a refusal would hide that the token is gone
			return nil, overridable(s.Refuse(path+" contains something other than the token's secret", "a file with the token's secret, or no file",
				"remove the file if it is outdated, or correct secret_file"), permit.Set("replace_file", true))
		}
		c.Risk, c.Final = module.RiskDestructive, "the loss of the contents of "+path
	}
	return []module.Change{c}, nil
}

func writeFile(ctx context.Context, t module.Target, node string, a tokenArgs) error {
	s, err := reconcile.OpenOn(ctx, t, node, "API token "+a.ID)
	if err != nil {
		return err
	}
	value, err := readSecret(ctx, s, a.ID)
	if err != nil {
		return err
	}
	if err := replaceFile(string(a.SecretFile), value); err != nil {
		return fmt.Errorf("write the secret of %s: %w; the next run will try again", a.ID, err)
	}
	return nil
}

// replaceFile is not safefile.WriteFile, which would keep the mode of an existing file.
func replaceFile(path string, value secret.String) error {
	f, err := renameio.NewPendingFile(path, renameio.WithStaticPermissions(0o600), renameio.WithTempDir(filepath.Dir(path)))
	if err != nil {
		return err
	}
	defer f.Cleanup() //nolint:errcheck // nothing is left after a success
	if _, err := f.WriteString(value.Reveal()); err != nil {
		return err
	}
	if err := f.CloseAtomicallyReplace(); err != nil {
		return err
	}
	return safefile.SyncDir(filepath.Dir(path))
}

// planFileRemoval removes the file of a token that goes, if it holds that token's secret.
func planFileRemoval(s *reconcile.Session, a tokenArgs, current secret.String) []module.Change {
	if file, err := inspect(string(a.SecretFile)); err != nil || !file.holds(current) {
		return nil
	}
	return []module.Change{{
		ID: fileID(a), Host: s.Node, Action: module.Delete, Setting: true, Predicted: s.Forecast, Intent: pathOf(a),
		Summary: fmt.Sprintf("remove %s, which holds the secret of API token %s", a.SecretFile, a.ID),
		Apply:   func(context.Context, module.Target) error { return removeFile(a, current) },
	}}
}

func removeFile(a tokenArgs, current secret.String) error {
	file, err := inspect(string(a.SecretFile))
	if err != nil || !file.holds(current) {
		return err
	}
	return os.Remove(string(a.SecretFile))
}
