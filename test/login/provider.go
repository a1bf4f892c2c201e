// Provider is an OpenID Connect provider for the tests of the company login, in server/webui
// and test/deployment. It is a separate module, so that doozer does not depend on mockoidc.
//
//	provider ADDRESS
//
// Its issuer is http://ADDRESS/oidc, and its only client is ID with the secret SECRET. Its
// login form accepts any email address. Like a company's provider, it remembers the login in a
// cookie, and does not show the form to that browser again. POST /revoke ends all logins.
package main

import (
	"crypto/rand"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/oauth2-proxy/mockoidc"
)

const cookieName = "provider_login"

const form = `<!doctype html><title>Company login</title>
<form method="post">
<label>Email <input name="email"></label>
<label>Number of groups <input name="groups"></label>
<button>Sign in</button>
</form>`

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: provider ADDRESS")
	}
	m, err := mockoidc.NewServer(nil)
	if err != nil {
		log.Fatal(err)
	}
	m.ClientID = "ID"
	m.ClientSecret = "SECRET"
	m.AccessTTL = time.Hour

	remembered := map[string]*mockoidc.MockUser{} // by the value of the cookie
	authorize := func(w http.ResponseWriter, r *http.Request, user *mockoidc.MockUser) {
		m.QueueUser(user)
		scope := r.FormValue("scope")
		r.Form.Set("scope", scope+" groups") // some providers send them unasked
		m.Authorize(w, r)
	}

	mux := http.NewServeMux()
	mux.HandleFunc(mockoidc.DiscoveryEndpoint, m.Discovery)
	mux.HandleFunc(mockoidc.JWKSEndpoint, m.JWKS)
	mux.HandleFunc(mockoidc.TokenEndpoint, m.Token)
	mux.HandleFunc(mockoidc.UserinfoEndpoint, m.Userinfo)
	mux.HandleFunc("GET "+mockoidc.AuthorizationEndpoint, func(w http.ResponseWriter, r *http.Request) {
		cookie, err := r.Cookie(cookieName)
		if err != nil || remembered[cookie.Value] == nil {
			fmt.Fprint(w, form)
			return
		}
		authorize(w, r, remembered[cookie.Value])
	})
	mux.HandleFunc("POST "+mockoidc.AuthorizationEndpoint, func(w http.ResponseWriter, r *http.Request) {
		id := rand.Text()
		remembered[id] = userOf(r)
		http.SetCookie(w, &http.Cookie{Name: cookieName, Value: id})
		authorize(w, r, remembered[id])
	})
	mux.HandleFunc("POST /revoke", func(http.ResponseWriter, *http.Request) {
		m.SessionStore = mockoidc.NewSessionStore()
		clear(remembered)
	})
	m.Server = &http.Server{Addr: os.Args[1], Handler: serial(mux)}
	log.Fatal(m.Server.ListenAndServe())
}

// userOf returns the user that a submitted form describes.
func userOf(r *http.Request) *mockoidc.MockUser {
	email := r.FormValue("email")
	user := &mockoidc.MockUser{Subject: email, Email: email, EmailVerified: true}
	groups, _ := strconv.Atoi(r.FormValue("groups")) // an empty field means none
	for range groups {
		user.Groups = append(user.Groups, rand.Text())
	}
	return user
}

// serial lets h serve one request at a time.
func serial(h http.Handler) http.Handler {
	var mu sync.Mutex
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		h.ServeHTTP(w, r)
	})
}
