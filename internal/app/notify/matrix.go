package notify

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/matrix"
)

func openMatrix(u *url.URL) (sendFunc, error) {
	var o matrix.Config
	switch password, _ := u.User.Password(); {
	case u.Host == "":
		return nil, errNoHost
	case password == "":
		return nil, errors.New("the access token or password is missing; if you use a token, write a colon before the token in the URL")
	case u.Query().Has("rooms") && u.Query().Get("rooms") == "": // The message would go to all rooms.
		return nil, errors.New(`the option "rooms" is empty`)
	}
	if err := o.SetURL(u); err != nil {
		return nil, explain(err, &o, u)
	}
	return func(ctx context.Context, c *call) error {
		s := matrixSession{call: c, base: origin(o.Host, o.DisableTLS) + "/_matrix/client/v3/"}
		if o.User == "" {
			s.authorization = "Bearer " + o.Password
			return s.send(ctx, entries(o.Rooms))
		}
		a, err := s.do(ctx, http.MethodPost, "login", names("access_token"), object{
			"type": "m.login.password", "identifier": object{"type": "m.id.user", "user": o.User}, "password": o.Password,
		})
		if err != nil {
			return fmt.Errorf("log in: %w", err)
		}
		s.authorization, c.secrets = "Bearer "+a.get("access_token"), append(c.secrets, a.get("access_token"))
		err = s.send(ctx, entries(o.Rooms))
		_, _ = s.do(ctx, http.MethodPost, "logout", isJSON, object{}) // a failure only leaves a device in the account
		return err
	}, nil
}

type matrixSession struct {
	*call
	base, authorization string
}

func (s matrixSession) do(ctx context.Context, method, path string, accepted func(answer) bool, body any) (answer, error) {
	header := map[string]string{"Authorization": s.authorization}
	return s.ask(ctx, request{method: method, url: s.base + path, header: header, body: body, accepted: accepted})
}

// send joins the rooms and writes to them. Without any, it writes to all that the user is in.
func (s matrixSession) send(ctx context.Context, rooms []string) error {
	join := len(rooms) > 0
	if !join {
		a, err := s.do(ctx, http.MethodGet, "joined_rooms", isJSON, nil)
		if err != nil {
			return fmt.Errorf("list the rooms: %w", err)
		}
		joined, _ := a.fields["joined_rooms"].([]any)
		for _, room := range joined {
			rooms = append(rooms, fmt.Sprint(room))
		}
		if len(rooms) == 0 {
			return refusal{errors.New(`the user has not joined any room: invite the user, and specify the room in the option "rooms"`)}
		}
	}
	return s.each(rooms, func(room string) error {
		if join {
			a, err := s.do(ctx, http.MethodPost, "join/"+url.PathEscape(room), names("room_id"), object{})
			if err != nil {
				return fmt.Errorf("join: %w", err)
			}
			room = a.get("room_id")
		}
		path := "rooms/" + url.PathEscape(room) + "/send/m.room.message/" + s.progress.id + digest(room)
		_, err := s.do(ctx, http.MethodPut, path, names("event_id"), object{"msgtype": "m.text", "body": s.text()})
		return err
	})
}
