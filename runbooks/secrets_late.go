package runbooks

import (
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// Secret reads a secret that the files declare, also one that nothing in them uses: a script may ask for any. It is read once.
func (d *Document) Secret(ctx context.Context, name string) (secret.String, error) {
	return d.late(ctx, name)
}

// secretByName makes Document.Secret. Until it is called the loader is at rest, so it can be asked again.
func (l *loader) secretByName() func(context.Context, string) (secret.String, error) {
	read := map[string]secret.String{}
	return func(ctx context.Context, name string) (secret.String, error) {
		l.afterLoad.Lock()
		defer l.afterLoad.Unlock()
		if value, ok := read[name]; ok {
			return value, nil
		}
		s, ok := l.secretBy[name]
		if !ok {
			return secret.String{}, fmt.Errorf("there is no secret %q.%s", name, suggestion(name, l.decls.secrets.order))
		}
		reader := *l
		reader.ctx, reader.diags, reader.optional, reader.secretText = ctx, nil, false, map[string]secret.String{}
		reader.secretValue(s)
		value, ok := reader.secretText[name]
		switch {
		case reader.diags.HasErrors():
			return secret.String{}, errors.New(reader.diags[0].Detail)
		case !ok:
			return secret.String{}, fmt.Errorf("the secret %q is not available here", name)
		}
		read[name] = value
		return value, nil
	}
}
