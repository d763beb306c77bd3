<?xml version="1.0" encoding="UTF-8"?>
<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Name>b</Name><Prefix>p/</Prefix><IsTruncated>true</IsTruncated><NextContinuationToken>x=</NextContinuationToken><Contents><Key>p/b</Key><Size>12</Size></Contents><Contents><Key>p/c/d</Key><Size>1</Size></Contents><CommonPrefixes><Prefix>q/</Prefix></CommonPrefixes></ListBucketResult>
