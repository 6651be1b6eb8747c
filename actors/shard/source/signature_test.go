package source

import (
	"testing"
	"time"
)

// The case post-x-www-form-urlencoded of Amazon's Signature Version 4 test suite, with the suite's example keys.
func TestSignatureOfAmazonsSuite(t *testing.T) {
	t.Parallel()
	keys := awsKeys{AccessKeyID: "AKIDEXAMPLE", SecretAccessKey: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"}
	h := keys.sign(time.Date(2015, 8, 30, 12, 36, 0, 0, time.UTC), "us-east-1", "service", "example.amazonaws.com", []byte("Param1=value1"))
	const want = "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/service/aws4_request, SignedHeaders=content-type;host;x-amz-date, " +
		"Signature=ff11897932ad3f4e8b18135d722051e5ac45fc38421b1da7b9d196a0fe09473a"
	if got := h.Get("Authorization"); got != want || h.Get("X-Amz-Date") != "20150830T123600Z" {
		t.Errorf("headers %v\nwant %s", h, want)
	}
}
