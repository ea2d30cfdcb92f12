package scripts

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/internal/exposure"
)

// secretKeeper is a host whose host:write keeps secrets out of public files, as the file module does for a runbook.
type secretKeeper struct {
	lua.Host
	target module.Target
}

// undoingKey marks the context of an undo, which must be able to restore any file.
type undoingKey struct{}

func (h secretKeeper) Write(ctx context.Context, f lua.File) error {
	text := f.Content.Reveal()
	if f.Mode != 0 || !f.Content.Sensitive() && !secret.HasKey(text) {
		return h.Host.Write(ctx, f)
	}
	f.Content = secret.Hidden(text) // a new file gets 0600
	if ctx.Value(undoingKey{}) != nil {
		return h.Host.Write(ctx, f)
	}
	file, err := exposure.Read(ctx, h.target, h.Name(), f.Path)
	if err != nil {
		return err
	}
	if file.IsPublic() {
		// A script writes in every run. The same content exposes nothing new.
		if old, _, unread := h.Read(ctx, f.Path); unread != nil || old != text {
			if err := file.Refuse(h.target, h.Name()); err != nil {
				return err
			}
		}
	}
	return h.Host.Write(ctx, f)
}
