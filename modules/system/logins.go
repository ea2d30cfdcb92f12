package system

import (
	"context"
	"path"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/login"
)

// Edit implements login.Editor.
func (e edit) Edit() (login.Edit, bool) {
	return login.Edit{Names: []string{e.path}, Change: e.change}, e.path != ""
}

// guardPath passes the change of a path, if there is one, through the guard of the logins.
func guardPath(ctx context.Context, logins *login.Guard, changes []module.Change, file login.File) ([]module.Change, error) {
	for i := range changes {
		if e, ok := forecast.Carried[edit](changes[i]); ok {
			file.Change = e.change
		}
		if err := logins.File(ctx, &changes[i], file); err != nil {
			return nil, err
		}
	}
	return changes, nil
}

// touches is what a file task replaces. A directory that is new takes nothing away.
func (a fileArgs) touches(have state) login.File {
	names := []string{path.Clean(a.Path), have.path}
	return login.File{Edit: login.Edit{Names: names}, Holds: have.kind == "directory" || have.kind == "link"}
}

// guardUser passes the change of a user's shell and groups, if there is one, through the guard of the logins.
func (a accountArgs) guardUser(ctx context.Context, s accountState, changes []module.Change) ([]module.Change, error) {
	if len(changes) == 0 || !s.exists {
		return changes, nil
	}
	groups := a.Groups
	if groups == nil {
		groups = s.groups
	}
	undo := []string{"usermod", "-s", s.shell, "-G", strings.Join(s.groups, ","), a.Name}
	if err := s.logins.Account(ctx, &changes[0], a.Name, append([]string{s.primary}, groups...), undo); err != nil {
		return nil, err
	}
	return changes, nil
}
