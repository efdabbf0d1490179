/** A single-line input with spell checking and autocomplete turned off. */
interface TextFieldProps {
  readonly label: string;
  readonly value: string;
  readonly change: (value: string) => void;
  readonly autofocus?: boolean;
}

export function TextField({ label, value, change, autofocus = false }: TextFieldProps) {
  return (
    <label>
      {label}
      <input
        value={value}
        autofocus={autofocus}
        spellcheck={false}
        autocomplete="off"
        onInput={(event) => change(event.currentTarget.value)}
      />
    </label>
  );
}
