package sqsbroker

import (
	"net/url"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws/arn"
)

// An address says where a queue is. An empty region or account is that of the client.
type address struct{ region, account, name string }

// parseAddress reads a queue's name, ACCOUNT/NAME, its URL or its ARN. A name has no slash and
// no colon, so the forms can't be confused.
func parseAddress(text string) address {
	if a, err := arn.Parse(text); err == nil {
		return address{region: a.Region, account: a.AccountID, name: a.Resource}
	}

	var a address
	if u, err := url.Parse(text); err == nil && u.Host != "" {
		a.region = regionOf(u.Hostname())
		text = strings.TrimPrefix(u.Path, "/")
	}
	a.name = text
	if account, name, ok := strings.Cut(text, "/"); ok {
		a.account = account
		a.name = name
	}
	return a
}

// String returns ACCOUNT/NAME, or only the name.
func (a address) String() string { return strings.TrimPrefix(a.account+"/"+a.name, "/") }

// awsDomains has the domains of all partitions of AWS, each followed by its dual-stack domain. They
// are those of the SDK's endpoint rules.
var awsDomains = []string{
	"amazonaws.com", "api.aws", // also GovCloud
	"amazonaws.com.cn", "api.amazonwebservices.com.cn",
	"amazonaws.eu", "api.amazonwebservices.eu",
	"c2s.ic.gov", "api.aws.ic.gov",
	"sc2s.sgov.gov", "api.aws.scloud",
	"cloud.adc-e.uk", "api.cloud-aws.adc-e.uk",
	"csp.hci.ic.gov", "api.aws.hci.ic.gov",
}

// awsEndpoint matches a host of SQS without its domain, such as sqs.eu-central-1, those of VPC
// endpoints, and the older eu-central-1.queue. One of its groups is the region.
var awsEndpoint = regexp.MustCompile(`(?:^|\.)(?:sqs(?:-fips)?\.([a-z0-9-]+)(?:\.vpce)?|([a-z0-9-]+)\.queue)$`)

// regionOf returns the region of a host of SQS, or "" for any other host.
func regionOf(host string) string {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	if host == "queue.amazonaws.com" { // the oldest host has no region in its name
		return "us-east-1"
	}

	for _, domain := range awsDomains {
		name, inDomain := strings.CutSuffix(host, "."+domain)
		if found := awsEndpoint.FindStringSubmatch(name); inDomain && found != nil {
			return found[1] + found[2]
		}
	}
	return ""
}
