//! Converts gateway messages between JSON and protobuf. The JSON mapping is that of `prost-reflect`.

use super::body::has_too_many_values;
use crate::platform::{ByteChain, blocking};
use bytes::{Buf as _, Bytes};
use prost::Message as _;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, MethodDescriptor, SerializeOptions};
use serde_json::Value;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// Size up to which a response is converted on a worker of the runtime.
const INLINE_BYTES_MAX: usize = 1 << 20;

/// Decodes a JSON body into a message. An empty body yields an empty message. As in etcd, unknown fields and any data
/// after the message are ignored, unless the body has too many values. Nesting depth is limited by `serde_json`.
pub(super) fn from_json(
    descriptor: MessageDescriptor,
    body: &[u8],
) -> Result<DynamicMessage, Status> {
    if body.trim_ascii().is_empty() {
        return Ok(DynamicMessage::new(descriptor));
    }
    let mut json = serde_json::Deserializer::from_slice(body);
    if let Ok(message) = DynamicMessage::deserialize(descriptor.clone(), &mut json) {
        return Ok(message);
    }
    if has_too_many_values(body) {
        return Err(Status::invalid_argument(
            "a body with this many values must have only known and valid fields",
        ));
    }
    // The parser quotes a value of the wrong type.
    let has_password = descriptor.get_field_by_name("password").is_some();
    decode_known_fields(descriptor, body).map_err(|error| match has_password && error.is_data() {
        true => Status::invalid_argument("the body or one of its fields has the wrong type"),
        false => Status::invalid_argument(error.to_string()),
    })
}

/// Removes the unknown fields from a JSON body, then decodes the body.
///
/// `prost-reflect` has an option to skip unknown fields, but this function avoids it. With that option, a misspelt enum
/// name is silently decoded as the enum's first value. For example, the permission type `WRITEONLY` would become a read
/// permission.
fn decode_known_fields(
    descriptor: MessageDescriptor,
    body: &[u8],
) -> serde_json::Result<DynamicMessage> {
    let mut values = serde_json::Deserializer::from_slice(body).into_iter::<Value>();
    let mut json = values.next().transpose()?.unwrap_or_default();
    remove_unknown_fields(&mut json, &descriptor);
    DynamicMessage::deserialize(descriptor, json)
}

fn remove_unknown_fields(json: &mut Value, descriptor: &MessageDescriptor) {
    let Value::Object(fields) = json else {
        return;
    };
    let field = |name: &str| {
        let by_name = descriptor.get_field_by_json_name(name);
        by_name.or_else(|| descriptor.get_field_by_name(name))
    };
    fields.retain(|name, _| field(name).is_some());
    for (name, value) in fields {
        let inner = field(name).map(|field| field.kind());
        let Some(Kind::Message(inner)) = inner else {
            continue;
        };
        match value {
            Value::Array(values) => values
                .iter_mut()
                .for_each(|value| remove_unknown_fields(value, &inner)),
            value => remove_unknown_fields(value, &inner),
        }
    }
}

/// Appends the JSON form of the `encoded` message to `text`.
pub(super) fn encoded_to_json(
    descriptor: MessageDescriptor,
    encoded: ByteChain,
    text: &mut ByteChain,
) -> Result<(), Status> {
    let is_large = encoded.remaining() > INLINE_BYTES_MAX;
    let convert = || {
        let message = DynamicMessage::decode(descriptor, encoded);
        to_json(
            &message.map_err(|error| Status::internal(error.to_string()))?,
            text,
        )
    };
    if is_large {
        blocking(convert)
    } else {
        convert()
    }
}

pub(super) fn to_json(message: &DynamicMessage, text: &mut ByteChain) -> Result<(), Status> {
    let names = SerializeOptions::new().use_proto_field_name(true);
    let mut json = serde_json::Serializer::new(text);
    let written = message.serialize_with_options(&mut json, &names);
    written.map_err(|error| Status::internal(error.to_string()))
}

/// An item of the request stream: a decoded request, or the error that prevented decoding it.
pub(super) type DecodedRequest = Result<DynamicMessage, Status>;

/// Codec for tonic that encodes the requests and decodes the responses of one RPC. It works on `DynamicMessage` values,
/// whose protobuf type is known only at run time.
#[derive(Clone)]
pub(super) struct DynamicMessageCodec {
    response_type: MessageDescriptor,
}

impl DynamicMessageCodec {
    pub(super) fn of(method: &MethodDescriptor) -> DynamicMessageCodec {
        let response_type = method.output();
        DynamicMessageCodec { response_type }
    }
}

impl Codec for DynamicMessageCodec {
    type Encode = DecodedRequest;
    type Decode = DynamicMessage;
    type Encoder = DynamicMessageCodec;
    type Decoder = DynamicMessageCodec;

    fn encoder(&mut self) -> DynamicMessageCodec {
        self.clone()
    }

    fn decoder(&mut self) -> DynamicMessageCodec {
        self.clone()
    }
}

impl Encoder for DynamicMessageCodec {
    type Item = DecodedRequest;
    type Error = Status;

    fn encode(&mut self, message: DecodedRequest, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        let written = message?.encode(to);
        written.map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for DynamicMessageCodec {
    type Item = DynamicMessage;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<DynamicMessage>, Status> {
        let bytes: Bytes = from.copy_to_bytes(from.remaining());
        let message = DynamicMessage::decode(self.response_type.clone(), bytes);
        let message = message.map_err(|error| Status::internal(error.to_string()))?;
        Ok(Some(message))
    }
}

#[cfg(test)]
mod tests {
    use super::super::descriptors::method;
    use super::*;

    #[test]
    fn commas_in_a_string_do_not_count_as_values() {
        let commas = ",".repeat(100_001);
        let is_rejected = |start| has_too_many_values(format!("{start}{commas}").as_bytes());
        assert_eq!([r#"["\""#, r#"["\\""#].map(is_rejected), [false, true]);
    }

    #[test]
    fn json_request_may_have_unknown_fields_but_not_unknown_enum_values() {
        let read = |text: &str| {
            let txn = method("etcdserverpb.KV", "Txn").unwrap().input();
            from_json(txn, text.as_bytes()).map(|message| message.encode_to_vec())
        };
        let expected =
            read(r#"{"compare":[{"result":"NOT_EQUAL","target":"VERSION","version":"1"}]}"#);
        let with_unknown = r#"{"x":{},"compare":[{"y":1,"result":"NOT_EQUAL","target":"VERSION","version":1}]} and so on"#;
        assert_eq!(read(with_unknown).unwrap(), expected.unwrap());
        for wrong in [
            r#"{"compare":[{"result":"NOTEQUAL"}]}"#,
            r#"{"x":{},"compare":[{"y":1,"result":"NOTEQUAL"}]}"#,
        ] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}
