"""boto3 as a witness: the emulator's answers as Python programs see them. Exits with an AssertionError otherwise."""
import boto3
from botocore.config import Config
from botocore.exceptions import ClientError


def client(name):
    return boto3.client(name, config=Config(retries={"total_max_attempts": 1}))


def refused(call, code, message=None):
    try:
        answer = call()
    except ClientError as error:
        found = error.response["Error"]
        assert found["Code"] == code, f"{found} instead of {code}"
        assert message is None or found["Message"] == message, f"{found['Message']!r} instead of {message!r}"
        return error
    raise AssertionError(f"{code} was expected, not {answer}")


sqs = client("sqs")
missing = refused(lambda: sqs.get_queue_url(QueueName="missing"), "AWS.SimpleQueueService.NonExistentQueue")
assert isinstance(missing, sqs.exceptions.QueueDoesNotExist), type(missing)
url = sqs.create_queue(QueueName="witness")["QueueUrl"]
sqs.send_message(QueueUrl=url, MessageBody="hello")
received = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=5)["Messages"][0]
assert received["Body"] == "hello"
refused(lambda: sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["Odd"]), "InvalidAttributeName", "Unknown Attribute Odd.")
refused(lambda: sqs.create_queue(QueueName="a.fifo", Attributes={"FifoQueue": "true"}), "NotSupportedByEmulator")

s3 = client("s3")
s3.create_bucket(Bucket="witness")
upload = {"Bucket": "witness", "Key": "key"}
upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
tag = s3.upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]
parts = {"Parts": [{"PartNumber": 1, "ETag": tag}]}
first = s3.complete_multipart_upload(**upload, MultipartUpload=parts)
assert s3.complete_multipart_upload(**upload, MultipartUpload=parts)["ETag"] == first["ETag"]
refused(lambda: s3.list_multipart_uploads(Bucket="witness", Delimiter="/"), "NotImplemented")

ssm = client("ssm")
refused(lambda: ssm.get_parameter(Name="/missing"), "ParameterNotFound", "")
long = "é" * 4097
assert ssm.put_parameter(Name="/tier", Value=long, Type="String", Tier="Intelligent-Tiering")["Tier"] == "Advanced"
assert ssm.put_parameter(Name="/tier", Value="x", Overwrite=True)["Tier"] == "Advanced"
refused(lambda: ssm.put_parameter(Name="/tier", Value="x", Overwrite=True, Tier="Standard"), "ValidationException")

secrets = client("secretsmanager")
assert secrets.delete_secret(SecretId="missing", ForceDeleteWithoutRecovery=True)["Name"] == "missing"

events = client("events")
refused(
    lambda: events.put_rule(Name="long", EventPattern='{"source":["a"]}'.ljust(2049)),
    "InvalidEventPatternException",
    "Parameter EventPattern for rule long exceeds limit of 2048.",
)

ec2 = client("ec2")
instance = ec2.run_instances(ImageId="ami-12345678", MinCount=1, MaxCount=1)["Instances"][0]
assert instance["InstanceType"] == "m1.small", instance["InstanceType"]
statuses = []
while not statuses:
    statuses = ec2.describe_instance_status(InstanceIds=[instance["InstanceId"]])["InstanceStatuses"]
assert statuses[0]["AttachedEbsStatus"]["Status"] == "ok", statuses
spot = {"MarketType": "spot", "SpotOptions": {"InstanceInterruptionBehavior": "stop"}}
refused(
    lambda: ec2.run_instances(ImageId="ami-12345678", MinCount=1, MaxCount=1, InstanceMarketOptions=spot),
    "InvalidParameterCombination",
    "The request with type 'one-time' is not supported when instanceInterruptionBehavior is set to 'stop'.",
)
template = {"LaunchTemplateName": "witness", "LaunchTemplateData": {"ImageId": "ami-00000001"}, "ClientToken": "token"}
made = [ec2.create_launch_template(**template)["LaunchTemplate"]["LaunchTemplateId"] for _ in range(2)]
assert made[0] == made[1], made
refused(lambda: ec2.create_launch_template(**{**template, "LaunchTemplateName": "b-2"}), "IdempotentParameterMismatch")

elbv2 = client("elbv2")
refused(lambda: elbv2.create_target_group(Name="tls", Protocol="HTTPS", Port=443), "NotSupportedByEmulator")
group = elbv2.create_target_group(Name="witness", Protocol="HTTP", Port=80, TargetType="ip")["TargetGroups"][0]
refused(
    lambda: elbv2.modify_target_group(TargetGroupArn=group["TargetGroupArn"], HealthCheckEnabled=False),
    "InvalidConfigurationRequest",
    "Health check enabled must be true for target groups with target type 'ip'",
)

ROLE = "arn:aws:iam::123456789012:role/untrusting"
fis = client("fis")
target = {"resourceType": "aws:ec2:spot-instance", "resourceArns": ["arn:aws:ec2:us-east-1:123456789012:instance/i-12345678"]}
experiment = fis.create_experiment_template(
    description="witness",
    roleArn=ROLE,
    stopConditions=[{"source": "none"}],
    targets={"nodes": {**target, "selectionMode": "ALL"}},
    actions={
        "interrupt": {
            "actionId": "aws:ec2:send-spot-instance-interruptions",
            "parameters": {"durationBeforeInterruption": "PT2M"},
            "targets": {"SpotInstances": "nodes"},
        }
    },
)["experimentTemplate"]["id"]
refused(
    lambda: fis.start_experiment(experimentTemplateId=experiment),
    "ValidationException",
    f"Unable to assume role {ROLE}. Check the trust policy grants access to 'fis.amazonaws.com'",
)

quotas = client("service-quotas")
pages = quotas.get_paginator("list_service_quotas").paginate(ServiceCode="ec2", PaginationConfig={"PageSize": 3})
listed = {quota["QuotaCode"]: quota for page in pages for quota in page["Quotas"]}
assert listed["L-3819A6DF"]["QuotaName"] == "All G and VT Spot Instance Requests", listed
assert quotas.get_service_quota(ServiceCode="ec2", QuotaCode="L-7295265B")["Quota"] == listed["L-7295265B"]
request = quotas.request_service_quota_increase(ServiceCode="ec2", QuotaCode="L-34B43A08", DesiredValue=1e6)["RequestedQuota"]
assert (request["Status"], request["DesiredValue"]) == ("PENDING", 1e6) and request["Created"].year > 2020, request
unknown = refused(lambda: quotas.get_service_quota(ServiceCode="ec2", QuotaCode="L-0"), "NoSuchResourceException")
assert isinstance(unknown, quotas.exceptions.NoSuchResourceException), type(unknown)
[vpcs] = quotas.list_service_quotas(ServiceCode="vpc", QuotaCode="L-F678F1CE")["Quotas"]
assert (vpcs["QuotaName"], vpcs["Value"]) == ("VPCs per Region", 5), vpcs

settings = client("ec2")
assert settings.get_ebs_default_kms_key_id()["KmsKeyId"] == "alias/aws/ebs"
block = settings.describe_vpc_block_public_access_options()["VpcBlockPublicAccessOptions"]
assert (block["InternetGatewayBlockMode"], block["ExclusionsAllowed"]) == ("off", "allowed"), block
assert settings.describe_vpc_block_public_access_exclusions(MaxResults=5)["VpcBlockPublicAccessExclusions"] == []
print("boto3 agrees")
