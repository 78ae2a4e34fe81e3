import { TextInput } from "@mantine/core";
import { Trash2 } from "lucide-react";
import { useState } from "react";
import { admin } from "../api";
import { Notice } from "../parts/states";
import { linkTo } from "../route";
import { t } from "../text";
import { Change, Confirm, Outcome } from "./change";

interface Props {
  kind: "topic" | "group";
  name: string;
  effect: string;
}

function RemoveForm({ kind, name, effect }: Props) {
  const [typed, setTyped] = useState("");
  const [result, setResult] = useState<{ unconfirmed: string }>();

  async function remove() {
    location.assign(linkTo(`${kind}s`));
    setResult(await (kind === "topic" ? admin.deleteTopic({ name }) : admin.deleteGroup({ name })));
  }

  if (result) {
    return (
      <Outcome>
        <Notice tone="good" title={t.remove.done(name)} />
        {result.unconfirmed && (
          <Notice tone="warning" title={t.remove.unconfirmed}>
            {result.unconfirmed}
          </Notice>
        )}
      </Outcome>
    );
  }
  return (
    <Confirm
      action={t.remove[kind]}
      command={[kind, "delete", name, "--force"]}
      run={remove}
      disabled={typed !== name}
      danger
      staysOpen
    >
      <Notice tone="warning" title={t.remove.kept}>
        {effect}
      </Notice>
      <TextInput
        data-autofocus
        label={t.remove.typeName(name)}
        value={typed}
        onChange={(event) => setTyped(event.target.value)}
      />
    </Confirm>
  );
}

export const Remove = (props: Props) => (
  <Change label={t.remove.label} subject={props.name} needs={{ [props.kind]: props.name }} leftSection={<Trash2 />}>
    <RemoveForm {...props} />
  </Change>
);
