// Package brokerurl reads the URLs that name a broker. The functions OpenSource and
// OpenPublisher of all adapters use it. Import it if you write an adapter:
//
//	u, err := brokerurl.Parse(raw, "kafka", "kafka+tls")
//	if err != nil {
//		return nil, err
//	}
//	seeds := u.Hosts("9092")                        // with the default port
//	topic := u.PathNames("TOPIC")[0]
//	group := u.String("group", "")
//	lease := u.Duration("lease", 30*time.Second)
//	user, password, credErr := u.Credentials()
//	tlsConfig, tlsErr := u.TLS(nil)                 // nil without TLS
//	if err := errors.Join(credErr, tlsErr, u.Done()); err != nil {
//		return nil, err
//	}
//	…
//	return u.Clean(err)                             // an error of the client library
//
// # Form
//
//	scheme://USER:PASSWORD@HOST:PORT,HOST:PORT/NAME/NAME?option=value&…
//
// The form is that of RFC 3986, but a URL may have several hosts. It has no
// fragment. Special characters in user, password, names and values are written
// as %XX. An @ may stand unescaped only before the hosts: otherwise a password
// with an unescaped / could be taken for a host. A list of URLs with the same
// scheme and user, such as nats://a,nats://b/NAME, counts as one URL with their hosts.
//
// # Options
//
// An adapter asks for each option that it knows. [URL.Done] then reports all
// problems at once: options that nobody has asked for, values that can't be
// read, options that are given twice, and problems that the adapter has added
// by [URL.Bad]. So ask for all options before you call Done.
//
// # Secrets
//
// Secrets are the password, the value of every option whose name contains
// "pass", "secret" or "token", and a user without a password, which may be a
// token. No error and no [URL.Name] shows them. [URL.Clean] removes them from
// the errors of a client library. For a URL that only another library has parsed,
// use [Conceal].
//
// A secret need not be in the URL. For a secret option NAME, the option
// NAME_file gives the path of a file that contains it, and NAME_env the name of
// an environment variable.
package brokerurl
