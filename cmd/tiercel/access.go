package main

import (
	"github.com/spf13/pflag"

	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/certs"
	"tiercel/cmd/tiercel/internal/config"
)

// clientAccess holds the client's token and TLS flags.
type clientAccess struct{ token, authority, cert, key string }

func (r *clientAccess) addTo(flags *pflag.FlagSet) {
	flags.StringVar(&r.token, "token", "",
		"bearer `TOKEN` for the server; prefer TIERCEL_TOKEN, which other local users cannot see")
	flags.StringVar(&r.authority, "tls-ca", "",
		"`FILE` with the CA of the server's certificate, PEM (default: the system's); also TIERCEL_TLS_CA")
	flags.StringVar(&r.cert, "tls-cert", "",
		"`FILE` with a client certificate, for servers that require one, PEM; also TIERCEL_TLS_CERT")
	flags.StringVar(&r.key, "tls-key", "", "`FILE` with the key of --tls-cert, PEM; also TIERCEL_TLS_KEY")
}

// fromEnvironment fills in flags that were not given from TIERCEL_<FLAG>.
func (a *app) fromEnvironment(c *command, flags map[string]*string) {
	for flag, value := range flags {
		if env := a.variable(config.EnvName(flag)); env != "" && !c.Flags().Changed(flag) {
			*value = env
		}
	}
}

// readAccess loads the token and the certificates into o.
func (a *app) readAccess(c *command, r *clientAccess, o *tiercel.Options) (err error) {
	a.fromEnvironment(c, map[string]*string{
		"token": &r.token, "tls-ca": &r.authority, "tls-cert": &r.cert, "tls-key": &r.key,
	})
	o.Token = r.token
	if r.authority != "" {
		if o.Authorities, err = certs.Authorities(r.authority); err != nil {
			return usagef("--tls-ca: %s", tiercel.Message(err))
		}
	}
	if (r.cert == "") != (r.key == "") {
		return usagef("--tls-cert and --tls-key: give both or none")
	}
	if r.cert != "" {
		if o.Certificate, err = certs.ReadPair(certs.Pair{Cert: r.cert, Key: r.key}); err != nil {
			return usagef("--tls-cert and --tls-key: %s", tiercel.Message(err))
		}
	}
	return nil
}
